// Names of revisions that stand for several refs.
#include "gmock/gmock.h"
#include "tests/txn/repack_world.h"
#include "txn/stored_objects.h"

namespace repotxn::testing {
namespace {

class ShortNamesTest : public RepackWorld {
 protected:
  void SetUp() override {
    RepackWorld::SetUp();
    txn_ = store().Begin({}).value();
  }
  void Point(const std::string& ref, const ObjectId& oid) {
    ASSERT_OK(txn_->UpdateRef(
        id_, {.name = *refs::RefName::Parse(ref), .value = refs::RefValue::Object(oid)}));
  }
  absl::StatusOr<ObjectId> Resolve(const std::string& revision) {
    return txn_->Objects(id_).value()->Resolve(revision);
  }

  std::unique_ptr<txn::Transaction> txn_;
};

TEST_P(ShortNamesTest, NameWithTwoValuesIsRefused) {
  for (const char* rival :
       {"refs/main", "refs/tags/main", "refs/remotes/main", "refs/remotes/main/HEAD"}) {
    txn_ = store().Begin({}).value();
    Point(rival, Oid(2));
    EXPECT_EQ(Resolve("main").value(), Oid(2)) << rival;
    Point(rival, Oid(1));
    for (const char* revision : {"main", "main~1", "main:d0"}) {
      const absl::Status refusal = Resolve(revision).status();
      EXPECT_THAT(refusal, StatusIs(absl::StatusCode::kInvalidArgument)) << rival;
      EXPECT_THAT(
          std::string(refusal.message()),
          ::testing::AllOf(::testing::HasSubstr(rival), ::testing::HasSubstr("heads/main")));
    }
    EXPECT_EQ(Resolve("refs/heads/main").value(), Oid(2));
    EXPECT_EQ(Resolve(rival).value(), Oid(1));
  }
}

TEST_P(ShortNamesTest, HiddenRefMakesNoNameAmbiguous) {
  Point("refs/tags/main", Oid(1));
  const std::vector<std::string> hidden = {"refs/tags"};
  EXPECT_EQ(txn::FindNamedRef(*txn_, id_, "main", hidden).value().value().name.text(),
            "refs/heads/main");
  EXPECT_EQ(txn::FindNamedRef(*txn_, id_, "tags/main", hidden).value(), std::nullopt);
}

TEST_P(ShortNamesTest, TagNeverStandsForAFullName) {
  for (const char* name : {"refs/heads/main", "refs/heads/absent", "HEAD"})
    Point(absl::StrCat("refs/tags/", name), Oid(1));
  EXPECT_EQ(Resolve("refs/heads/main").value(), Oid(2));
  EXPECT_EQ(Resolve("HEAD").value(), Oid(2));
  EXPECT_EQ(Resolve("@").value(), Oid(2));
  EXPECT_THAT(Resolve("refs/heads/absent"), StatusIs(absl::StatusCode::kNotFound));
}

INSTANTIATE_TEST_SUITE_P(Formats, ShortNamesTest, ::testing::Values(ObjectFormat::kSha1));

}  // namespace
}  // namespace repotxn::testing
