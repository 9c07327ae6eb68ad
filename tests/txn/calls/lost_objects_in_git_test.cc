// Git writes in a repository while an older reader keeps a pruned pack on the disk.
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/child/git_program.h"
#include "tests/runner/labels.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_calls_world.h"

REPOTXN_LABEL("*/Sha1Files", kNoSanitizer);

namespace repotxn::testing {
namespace {

class LostObjectsInGitTest : public GitCallsWorld {
 protected:
  // Commits a branch, of which the sandbox keeps a clone, and deletes it.
  void DropTopic() {
    topic_ = Commit(base_, {Edit::Put("c", "lost")});
    blob_ = Objects().FindPath(topic_, "c").value().oid;
    Point("refs/heads/topic", topic_);
    CommitAndBegin();
    ASSERT_OK(
        txn::RunGit(*t_, id_, {"bundle", "create", world_.git().path() + "/bundle", "topic"}));
    world_.git().Run("git clone -q --bare bundle upstream");
    Point("refs/heads/topic", ObjectId());
    CommitAndBegin();
  }
  void Prune() { ASSERT_OK(t_->RepackObjects(id_, PruneAll())); }
  void LoseTopic() {
    DropTopic();
    reader_ = store().Begin({}).value();
    Prune();
    CommitAndBegin();
    ASSERT_FALSE(*t_->ObjectExists(id_, topic_));
  }
  absl::Status Fetch(txn::Transaction& transaction) {
    return txn::RunGit(transaction, id_,
                       {"fetch", "file://" + world_.git().path() + "/upstream", "topic:topic"},
                       {.stages_changes = true, .environment = {{"GIT_ALLOW_PROTOCOL", "file"}}})
        .status();
  }
  // Writes the lost blob again, and tags a new tree that has it.
  void TagNewTreeIn(const std::string& directory) {
    const auto git = [&](std::vector<std::string> arguments, const std::string& input) {
      objects::GitCommand command;
      command.repository = directory;
      command.arguments = std::move(arguments);
      const auto result = objects::RunGit(command, objects::TextSource(input), {}).value();
      EXPECT_EQ(result.exit_code, 0) << result.errors;
      return std::string(absl::StripTrailingAsciiWhitespace(result.output));
    };
    EXPECT_EQ(git({"cat-file", "blob", "main:b"}, ""), "b");
    EXPECT_EQ(git({"hash-object", "-w", "--stdin"}, "lost"), blob_.ToHex());
    git({"update-ref", "refs/tags/tree",
         git({"mktree"}, absl::StrCat("100644 blob ", blob_.ToHex(), "\tc\n"))},
        "");
  }
  // Commits, and requires that `ref` has the blob once the removed packs are deleted.
  void ExpectBlobReturnsIn(absl::string_view ref) {
    reader_ = nullptr;
    CommitAndBegin();
    ASSERT_OK(store().Checkpoint());
    ASSERT_OK(store().RunBackgroundWork());
    EXPECT_EQ(store().Metrics().packs_condemned, 0);
    EXPECT_THAT(Objects().ReadPath(Tip(ref), "c"), IsOkAndHolds("lost"));
    CommitAndFsck();
  }

  std::unique_ptr<txn::Transaction> reader_;
  ObjectId topic_, blob_;
};
INSTANTIATE_TEST_SUITE_P(Formats, LostObjectsInGitTest, ::testing::ValuesIn(kGitCallFormats),
                         NameOfGitCallFormats);

TEST_P(LostObjectsInGitTest, AFetchBringsThemAgain) {
  LoseTopic();
  ASSERT_OK(Fetch(*t_));
  EXPECT_EQ(world_.git().Run("find store/snapshots -name '*.pack'"), "");
  ExpectBlobReturnsIn("refs/heads/topic");
}

TEST_P(LostObjectsInGitTest, AForkFetchesWhatItsPoolHasLost) {
  LoseTopic();
  const RepositoryId pool = id_;
  id_ = t_->ForkRepository(pool, Path("staged"), {.network = false}).value();
  ASSERT_OK(Fetch(*t_));
  id_ = t_->ForkRepository(pool, Path("committed"), {.network = false}).value();
  CommitAndBegin();
  ASSERT_OK(Fetch(*t_));
  ExpectBlobReturnsIn("refs/heads/topic");
  EXPECT_FALSE(*t_->ObjectExists(pool, topic_));
}

TEST_P(LostObjectsInGitTest, AFetchThatAPruneOvertakesCommitsInTheNextAttempt) {
  DropTopic();
  int attempts = 0;
  ASSERT_OK(world_.Do([&](txn::Transaction& transaction) {
    if (++attempts == 1) Meanwhile([&] { Prune(); });
    return Fetch(transaction);
  }));
  Begin();
  ExpectBlobReturnsIn("refs/heads/topic");
}

TEST_P(LostObjectsInGitTest, AWriteSnapshotWritesThemAgain) {
  LoseTopic();
  ASSERT_OK_AND_ASSIGN(txn::WriteSnapshot* const snapshot, t_->OpenWriteSnapshot({id_}, {}));
  TagNewTreeIn(snapshot->absolute_path(id_));
  ASSERT_OK(t_->Capture(snapshot));
  ExpectBlobReturnsIn("refs/tags/tree");
}

TEST_P(LostObjectsInGitTest, ANewObjectThatAPruneOvertakesCommitsInTheNextAttempt) {
  DropTopic();
  int attempts = 0;
  ASSERT_OK(world_.Do([&](txn::Transaction& transaction) {
    txn::WriteSnapshot* const snapshot = transaction.OpenWriteSnapshot({id_}, {}).value();
    TagNewTreeIn(snapshot->absolute_path(id_));
    if (++attempts == 1) Meanwhile([&] { Prune(); });
    return transaction.Capture(snapshot).status();
  }));
  Begin();
  ExpectBlobReturnsIn("refs/tags/tree");
}

TEST_P(LostObjectsInGitTest, ALocalCloneOutlivesTheWriteSnapshot) {
  LoseTopic();
  ASSERT_OK_AND_ASSIGN(txn::WriteSnapshot* const snapshot, t_->OpenWriteSnapshot({id_}, {}));
  const std::string git = objects::GitProgram();
  world_.git().Run(git + " clone -q --bare " + snapshot->absolute_path(id_) + " local");
  ASSERT_OK(t_->Capture(snapshot));
  CommitAndBegin();
  EXPECT_EQ(world_.git().Line(git + " -C local cat-file blob main:b"), "b");
}

TEST_P(LostObjectsInGitTest, ALocalRepackCopiesNoLentPack) {
  LoseTopic();
  ASSERT_OK_AND_ASSIGN(txn::WriteSnapshot* const snapshot, t_->OpenWriteSnapshot({id_}, {}));
  const auto repack = snapshot->Command(id_, {"repack", "-adln", "--no-write-bitmap-index"});
  // Run() refuses maintenance, but a host may start the command by itself.
  ASSERT_EQ(objects::RunGit(repack, objects::TextSource(""), {}).value().exit_code, 0);
  EXPECT_EQ(t_->Capture(snapshot).value().front().new_objects, 0);
}

TEST_P(LostObjectsInGitTest, AForkFetchesWhatOnlyThePoolThatItUnlinksHas) {
  DropTopic();
  const RepositoryId pool = id_;
  id_ = t_->ForkRepository(pool, Path("fork"), {.network = false}).value();
  CommitAndBegin();
  ASSERT_OK(t_->UnlinkAlternate(id_, pool));
  ASSERT_FALSE(*t_->ObjectExists(id_, topic_));
  ASSERT_OK(Fetch(*t_));
  ExpectBlobReturnsIn("refs/heads/topic");
}

TEST_P(LostObjectsInGitTest, AnIdAloneBringsNoneBack) {
  LoseTopic();
  EXPECT_THAT(txn::RunGit(*t_, id_, {"cat-file", "-e", blob_.ToHex()}, Staging()),
              StatusIs(Code::kFailedPrecondition));
  EXPECT_THAT(txn::RunGit(*t_, id_, {"branch", "topic", topic_.ToHex()}, Staging()),
              StatusIs(Code::kFailedPrecondition));
  CommitAndBegin();
  EXPECT_FALSE(*t_->ObjectExists(id_, blob_));
}

TEST_P(LostObjectsInGitTest, GitStillSeesItsSnapshotAndWhatIsStaged) {
  LoseTopic();
  Point("refs/heads/staged", Commit({}, {Edit::Put("s", "staged")}));
  Meanwhile([&] { Point("refs/heads/main", Commit({}, {Edit::Put("other", "other")})); });
  Meanwhile([&] { Prune(); });
  EXPECT_EQ(Git({"cat-file", "blob", "main:b"}, Staging()), "b");
  EXPECT_EQ(Git({"cat-file", "blob", "staged:s"}, Staging()), "staged");
}

}  // namespace
}  // namespace repotxn::testing
