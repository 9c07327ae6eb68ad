// Hooks and jobs that are still running when later pushes commit.
#include <thread>

#include "gmock/gmock.h"
#include "tests/protocol/hooks/hooks_fixture.h"
#include "tests/runner/labels.h"
#include "txn/repository_objects.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::protocol {
namespace {

class HookCopiesTest : public HookFormatsTest {
 protected:
  // The next run of the hook stops between `before` and `after` until Release(). Later ones run
  // `others`. A job also leaves the hook.
  void InstallSlow(const std::string& before, const std::string& after, const std::string& others,
                   bool is_job) {
    Shell("mkfifo @H/waits @H/go @H/done");
    const std::string slow = absl::StrCat("{ ", before, "; : >@H/waits; cat @H/go; ", after,
                                          "; : >@H/done; } >@H/said 2>&1", is_job ? " &" : "");
    Install("post-receive", absl::StrCat("if mkdir @H/first 2>/dev/null; then\n", slow, "\nelse\n",
                                         others, "\nfi"));
  }
  void StartSlowPush(const std::string& command) {
    slow_ = std::jthread([this, command] { slow_push_ = Push({command}); });
    Shell("cat @H/waits");
  }
  // Returns what the slow run has printed, once its writes are committed.
  std::string Release() {
    Shell(": >@H/go; cat @H/done");
    slow_.join();
    server_->Shutdown();
    return Shorten(Shell("cat @H/said"));
  }

  const std::string list_ = "git for-each-ref --format='%(objectname) %(refname)'";
  Pushed slow_push_;
  std::jthread slow_;
};

TEST_P(HookCopiesTest, SlowMirrorJobDoesNotUndoANewerOne) {
  Shell("git init -q --bare @H/mirror");
  const std::string mirror = "git push -q --mirror @H/mirror";
  InstallSlow("true", mirror + "; git symbolic-ref HEAD", mirror, /*is_job=*/true);
  StartSlowPush("@0 @1 refs/heads/old");
  EXPECT_EQ(Push({"@1 @0 refs/heads/old"}).messages, "");
  SetRef("HEAD", refs::RefValue::Symbolic(refs::RefName::Literal("refs/heads/old/new")));
  const Pushed newer = Push({advance_, "@0 @2 refs/heads/old/new"});
  EXPECT_EQ(Release(), "refs/heads/old/new\n");
  EXPECT_EQ(Shorten(Shell("cd @H/mirror; " + list_)),
            "@2 refs/heads/main\n@2 refs/heads/old/new\n");
  // The refs that the copy was given are not taken for writes of the job.
  EXPECT_EQ(store_->committed_lsn(), newer.result.commit->lsn);
}

TEST_P(HookCopiesTest, RunningHookSeesLaterPushesAndKeepsItsOwnRefs) {
  InstallSlow("git update-ref refs/kept/early @1",
              list_ + "; git update-ref -d refs/heads/gone; git update-ref refs/heads/main @1",
              "true", /*is_job=*/false);
  StartSlowPush("@0 @1 refs/heads/a");
  Push({advance_, "@0 @2 refs/heads/gone", "@0 @2 refs/heads/withdrawn"});
  SetRef("refs/heads/withdrawn", refs::RefValue::Absent());
  EXPECT_EQ(Release(),
            "@1 refs/heads/a\n@2 refs/heads/gone\n@2 refs/heads/main\n@2 refs/heads/withdrawn\n"
            "@1 refs/kept/early\n");
  EXPECT_EQ(slow_push_.messages, "");
  EXPECT_EQ(Refs(), "@1 refs/heads/a\n@1 refs/heads/main\n@1 refs/kept/early\n");
}

TEST_P(HookCopiesTest, RunningHookFollowsRefsBackToTheirFirstValues) {
  InstallSlow("true", list_, "true", /*is_job=*/false);
  StartSlowPush("@0 @1 refs/heads/a");
  Push({advance_, "@1 @0 refs/heads/a", "@0 @2 refs/heads/b"});
  SetRef("refs/heads/main", At("@1"));
  Push({"@0 @1 refs/heads/a", "@2 @0 refs/heads/b"});
  EXPECT_EQ(Release(), "@1 refs/heads/a\n@1 refs/heads/main\n");
  EXPECT_EQ(slow_push_.messages, "");
}

TEST_P(HookCopiesTest, WriteThatALaterPushOverwritesIsReported) {
  InstallSlow("git update-ref refs/heads/b @1", "git rev-parse b", "true", /*is_job=*/false);
  StartSlowPush("@0 @1 refs/heads/a");
  Push({"@0 @2 refs/heads/b"});
  EXPECT_EQ(Release(), "@2\n");
  EXPECT_THAT(slow_push_.messages, ::testing::HasSubstr("not kept: refs/heads/b"));
  EXPECT_EQ(Git("rev-parse b"), "@2\n");
}

TEST_P(HookCopiesTest, CopyThatCannotFollowIsNoRepositoryButKeepsItsWrites) {
  InstallSlow("git update-ref refs/heads/b/own @1", "git rev-parse main 2>/dev/null; echo $? >code",
              "true", /*is_job=*/false);
  StartSlowPush("@0 @1 refs/heads/a");
  Push({advance_, "@0 @2 refs/heads/b"});
  EXPECT_EQ(Release(), "");
  EXPECT_EQ(File("code"), "128\n");
  EXPECT_EQ(Refs(), "@1 refs/heads/a\n@2 refs/heads/b\n@2 refs/heads/main\n");
}

TEST_P(HookCopiesTest, JobFollowsChangesThatRunNoHookHere) {
  InstallSlow("true", "until git cat-file blob late 2>/dev/null || [ ! -e HEAD ]; do :; done",
              "true", /*is_job=*/true);
  StartSlowPush("@0 @1 refs/heads/a");
  // The pack of this object waits in memory.
  Change([](txn::Transaction& txn, const RepositoryId& id) {
    const ObjectId blob = txn.Objects(id).value()->WriteBlob("seen").value();
    return txn.UpdateRef(id, {.name = refs::RefName::Literal("refs/tags/late"),
                              .value = refs::RefValue::Object(blob)});
  });
  EXPECT_EQ(Release(), "seen");
}

TEST_P(HookCopiesTest, ConflictsDropOnlyTheirOwnWrites) {
  InstallSlow("echo old >last; mkdir place; git update-ref refs/last @1",
              "git tag -m note note @1; echo kept >other", "true", /*is_job=*/false);
  StartSlowPush("@0 @1 refs/heads/a");
  Put("last", "new\n");
  Put("place", "file\n");
  SetRef("refs/last", At("@2"));
  EXPECT_EQ(Release(), "");
  for (const char* name : {"last", "place", "refs/last"}) {
    EXPECT_THAT(slow_push_.messages, ::testing::HasSubstr(absl::StrCat("not kept: ", name, " (")));
  }
  EXPECT_EQ(File("last") + File("place") + File("other"), "new\nfile\nkept\n");
  EXPECT_EQ(Git("rev-parse refs/last note^{}"), "@2\n@1\n");
}

INSTANTIATE_TEST_SUITE_P(All, HookCopiesTest,
                         ::testing::Values(RefFormat::kFiles, RefFormat::kReftable));

}  // namespace
}  // namespace repotxn::protocol
