// Repositories in both ref formats, and migrations between them, on an in-memory disk.
#include "storage/ref_format.h"

#include <map>
#include <string>

#include "refs/ref_backend.h"
#include "tests/support/current_git.h"
#include "tests/txn/world.h"

namespace repotxn::testing {
namespace {

class RefFormatTest : public ::testing::Test {
 protected:
  void SetUp() override {
    if (!git_.ok()) GTEST_SKIP() << CurrentGit::kMissing;
    ASSERT_OK(world_.Open());
    id_ = world_.Create("app");
  }

  absl::Status Migrate(RefFormat format) {
    const auto body = [&](txn::Transaction& txn) { return txn.SetRefFormat(id_, format); };
    return world_.store().Run({}, body).status;
  }

  void Update(const std::string& name, const refs::RefValue& value) {
    const auto body = [&](txn::Transaction& txn) {
      return txn.UpdateRef(id_, {.name = Ref(name), .value = value, .no_deref = true});
    };
    ASSERT_OK(world_.store().Run({}, body).status);
    model_.erase(name);
    if (!value.is_absent()) model_.emplace(name, value.ToString());
  }

  void ExpectDirectoryHoldsModel(RefFormat format) {
    ASSERT_OK(world_.Reopen());
    ASSERT_OK_AND_ASSIGN(const auto image,
                         refs::LoadRefImage(world_.fs(), txn::layout::RepositoryDirectory(id_),
                                            ObjectFormat::kSha1));
    EXPECT_EQ(image->backend().format(), format);
    EXPECT_TRUE(image->faults().empty());
    std::map<std::string, std::string> found;
    image->Walk("", "", [&found](absl::string_view name, const refs::RefValue& value) {
      found.emplace(name, value.ToString());
      return true;
    });
    EXPECT_EQ(found, model_);
    ASSERT_OK_AND_ASSIGN(const auto damage, world_.store().CheckFiles(id_, /*accept=*/false));
    EXPECT_THAT(damage, ::testing::IsEmpty());
  }

  const CurrentGit git_;
  World world_;
  RepositoryId id_;
  std::map<std::string, std::string> model_ = {{"HEAD", "ref: refs/heads/main"}};
};

TEST_F(RefFormatTest, RefsSurviveMigrationsInBothDirections) {
  int step = 0;
  for (const RefFormat format : {RefFormat::kReftable, RefFormat::kFiles, RefFormat::kReftable}) {
    Update(absl::StrCat("refs/aliases/", step), refs::RefValue::Symbolic(Branch("b1")));
    ASSERT_OK(Migrate(format));
    for (int i = 0; i < 40; ++i, ++step) {
      Update(absl::StrCat("refs/heads/b", step * 7 % 23),
             step % 5 == 0 ? refs::RefValue::Absent() : World::At(step % 10));
      if (step % 3 == 0) ASSERT_OK(world_.store().Materialize());
    }
    ExpectDirectoryHoldsModel(format);
  }
}

}  // namespace
}  // namespace repotxn::testing
