// A store beside a host that uses up the descriptors, sets a locale, or makes common mistakes.
#include <sys/resource.h>

#include <clocale>
#include <cstdlib>
#include <string>
#include <vector>

#include "objects/config/parsed_config.h"
#include "objects/write/special_files.h"
#include "storage/os/descriptor.h"
#include "tests/runner/labels.h"
#include "tests/support/in_fork.h"
#include "tests/txn/git_calls_world.h"
#include "txn/calls/transaction_manager.h"
#include "txn/export.h"
#include "txn/import.h"
#include "txn/ref_history.h"
#include "txn/staging/active_transaction.h"
#include "txn/verify.h"

// UBSan needs a pipe for its checks of pointers.
REPOTXN_LABEL("*ScarceDescriptorsTest*", kNoSanitizer);

namespace repotxn::testing {
namespace {

// Takes all but `left` descriptors of the process for its lifetime.
class DescriptorHog {
 public:
  explicit DescriptorHog(size_t left) {
    EXPECT_EQ(getrlimit(RLIMIT_NOFILE, &limit_), 0);
    const rlimit low = {512, limit_.rlim_max};
    EXPECT_EQ(setrlimit(RLIMIT_NOFILE, &low), 0);
    for (int fd = dup(STDERR_FILENO); fd >= 0; fd = dup(STDERR_FILENO)) taken_.emplace_back(fd);
    taken_.resize(taken_.size() - left);
  }
  ~DescriptorHog() { setrlimit(RLIMIT_NOFILE, &limit_); }

 private:
  rlimit limit_ = {};
  std::vector<storage::OwnedDescriptor> taken_;
};

using SharedProcessTest = GitCallsWorld;
INSTANTIATE_TEST_SUITE_P(Formats, SharedProcessTest, ::testing::ValuesIn(kGitCallFormats),
                         NameOfGitCallFormats);
using ScarceDescriptorsTest = GitCallsWorld;
INSTANTIATE_TEST_SUITE_P(Formats, ScarceDescriptorsTest, ::testing::Values(kGitCallFormats[0]),
                         NameOfGitCallFormats);

TEST_P(ScarceDescriptorsTest, CachedPacksGiveWayToFilesChildrenAndTheConfiguration) {
  std::vector<ObjectId> blobs;
  for (int i = 0; i < 40; ++i) {
    blobs.push_back(Objects().WriteBlob(absl::StrCat(i)).value());
    Point("refs/tags/t", blobs.back());
    CommitAndBegin();
  }
  // Each number makes another call the first to fail.
  for (size_t left = 0; left < 16; ++left) {
    t_.reset();
    world_.Close();
    world_.Open();
    Begin();
    for (const ObjectId& blob : blobs) ASSERT_OK(Objects().ReadBlob(blob));
    const DescriptorHog hog(left);
    EXPECT_OK(objects::ParsedConfig::Parse(absl::StrCat("[hog]\nleft = ", left)));
    EXPECT_EQ(Git({"cat-file", "blob", "main:b"}), "b") << left;
    Point("refs/heads/main", Commit(base_, {Edit::Put("c", absl::StrCat(left))}));
    CommitAndBegin();
  }
}

TEST_P(SharedProcessTest, HeadMustNameACommitAndVerifyFindsOneThatDoesNot) {
  const auto set_head = [&](const ObjectId& oid) {
    return t_->UpdateRef(
        id_, {.name = Ref("HEAD"), .value = refs::RefValue::Object(oid), .no_deref = true});
  };
  ASSERT_EQ(Git({"tag", "-m", "m", "v1", "main"}, Staging()), "");
  for (const ObjectId& oid : {Tip("refs/tags/v1"), *Objects().Resolve("main^{tree}"),
                              Objects().FindPath(base_, "a")->oid}) {
    EXPECT_THAT(set_head(oid), StatusIs(Code::kFailedPrecondition));
    // As a release has stored it.
    const refs::RefValue old = t_->ReadRef(id_, Ref("HEAD")).value();
    auto& staged = txn::ActiveTransaction::Of(*t_).changes().repositories.at(id_).refs;
    ASSERT_OK(staged.StageAt(Ref("HEAD"), old, std::nullopt, refs::RefValue::Object(oid)));
    CommitAndBegin();
    EXPECT_THAT(store().Verify({}).value().findings,
                ::testing::Contains(::testing::Field(
                    &txn::VerifyFinding::text, ::testing::StartsWith("HEAD is not a commit"))));
  }
  {
    GitStore other(base_.format());
    ASSERT_OK_AND_ASSIGN(const auto exported, txn::OpenExport(store(), Path("a"), {}));
    ASSERT_OK(
        other.store().imports()->Import(Path("a"), exported->source(), {}).value().ToStatus());
    other.Close();
    other.Open();
    const auto reader = other.store().Begin({}).value();
    EXPECT_EQ(reader->ReadRef(reader->OpenRepository(Path("a")).value(), Ref("HEAD")).value().oid(),
              Tip("HEAD"));

    // An update takes the branches, and keeps a HEAD that works.
    const RepositoryId updated = other.Create("b");
    txn::ImportOptions update;
    update.updates = update.overwrites = true;
    ASSERT_OK_AND_ASSIGN(const auto again, txn::OpenExport(store(), Path("a"), {}));
    ASSERT_OK(
        other.store().imports()->Import(Path("b"), again->source(), update).value().ToStatus());
    const auto later = other.store().Begin({}).value();
    EXPECT_FALSE(later->ReadRef(updated, Ref("HEAD")).value().is_object());
    EXPECT_EQ(later->ReadRef(updated, Ref("refs/heads/main")).value().oid(),
              Tip("refs/heads/main"));
  }
  const wal::Lsn unusable = store().committed_lsn();
  ASSERT_OK(set_head(base_));
  Point("refs/tags/tree", *Objects().Resolve("main^{tree}"));
  CommitAndBegin();
  EXPECT_TRUE(store().Verify({}).value().findings.empty());

  for (const std::string tag : {"v1", "tree"}) {
    ASSERT_OK(t_->UpdateRef(
        id_, {.name = Ref("HEAD"), .value = refs::RefValue::Symbolic(Ref("refs/tags/" + tag))}));
    CommitAndBegin();
    EXPECT_EQ(store().Verify({}).value().findings.empty(), tag == "v1");
  }
  bool has_skipped_head = false;
  ASSERT_OK_AND_ASSIGN(const auto restored,
                       store().ref_history()->StageRestore(
                           *t_, id_, {.at = unusable, .has_skipped_head = &has_skipped_head}));
  EXPECT_TRUE(has_skipped_head);
  ASSERT_EQ(restored.size(), 1U);
  EXPECT_EQ(restored.front().name.text(), "refs/tags/tree");
}

TEST(HostLocaleTest, TurkishChangesNoSettingAndNoCheck) {
  GitStore world;
  world.Close();
  world.git().Run("localedef -i tr_TR -f ISO-8859-9 ./tr_TR");
  InFork([&] {
    ASSERT_EQ(setenv("LOCPATH", world.git().path().c_str(), 1), 0);
    ASSERT_NE(std::setlocale(LC_ALL, "tr_TR"), nullptr);
    ASSERT_OK_AND_ASSIGN(const auto config,
                         objects::ParsedConfig::Parse("[RECEIVE]\nmaxInputSize = 7\n"));
    EXPECT_THAT(config.Number("receive.maxinputsize", 0), IsOkAndHolds(7));
    EXPECT_TRUE(objects::IsDotGitmodules("GITMOD~1"));
    EXPECT_NE(std::tolower('I'), 'i') << "the host has lost its locale";
  });
}

}  // namespace
}  // namespace repotxn::testing
