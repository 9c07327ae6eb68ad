// Commands of RunGit() that only read use one directory after another, and leave no trace in it.
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "tests/runner/labels.h"
#include "tests/support/prune_all.h"
#include "tests/txn/git_calls_world.h"
#include "txn/stored_objects.h"

REPOTXN_LABEL("*/Sha1Files", kNoSanitizer);

namespace repotxn::testing {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class ReusedDirectoryTest : public GitCallsWorld {
 protected:
  // Runs a shell command as an alias of Git.
  std::string Shell(const std::string& script, txn::GitOptions options = {}) {
    options.settings.push_back("alias.script=!" + script);
    return Git({"script"}, options);
  }
  std::string Directory() { return Git({"rev-parse", "--absolute-git-dir"}); }
  // All that a command finds in its directory and beside its index.
  std::string Content() {
    return Shell(R"(git for-each-ref; git ls-files; ls -A "${GIT_INDEX_FILE%/*}";)"
                 R"(find . -printf '%p %y %m\n' | sort; find . -type f | sort | xargs cksum)");
  }
  // Runs `body` with another transaction as `t_`, which is given up afterwards.
  void InReader(absl::FunctionRef<void()> body) {
    std::unique_ptr<txn::Transaction> waiting = std::move(t_);
    BeginReadOnly();
    body();
    t_ = std::move(waiting);
  }
  std::string Live() { return "store/" + txn::layout::RepositoryDirectory(id_).text(); }
  bool Finds(const ObjectId& oid) { return Git({"cat-file", "-e", oid.ToHex()}).empty(); }
};
INSTANTIATE_TEST_SUITE_P(Formats, ReusedDirectoryTest, ::testing::ValuesIn(kGitCallFormats),
                         NameOfGitCallFormats);

TEST_P(ReusedDirectoryTest, ReadersOfOneStateMakeOneDirectory) {
  const std::string first = Directory();
  Meanwhile([&] { Create("other"); });
  InReader([&] { EXPECT_EQ(Directory(), first); });
  EXPECT_EQ(Shell("cat", {.input = objects::TextSource("text")}), "text");
  EXPECT_EQ(Directory(), first);
  EXPECT_EQ(store().Metrics().snapshots_made, 1);
  EXPECT_EQ(Temporaries(), "");

  EXPECT_NE(Directory(), first);
  t_.reset();
  world_.Close();
  EXPECT_EQ(world_.git().Run("ls store/snapshots"), "");
}

TEST_P(ReusedDirectoryTest, EachReaderSeesItsOwnSnapshot) {
  EXPECT_EQ(RefNames(), "refs/heads/main");
  Meanwhile([&] { Point("refs/heads/new", base_); });
  for (int round = 0; round < 2; ++round) {
    InReader([&] { EXPECT_EQ(RefNames(), "refs/heads/main\nrefs/heads/new"); });
    EXPECT_EQ(RefNames(), "refs/heads/main");
  }
  Meanwhile([&] { ASSERT_OK(t_->PutFile(id_, "description", {"new"})); });
  InReader([&] { EXPECT_EQ(Shell("cat description"), "new"); });
}

TEST_P(ReusedDirectoryTest, StagedChangesShowOnlyInTheirTransaction) {
  const std::string committed = Content();
  const auto expect_private = [&] {
    InReader([&] { EXPECT_EQ(Content(), committed); });
    EXPECT_NE(Content(), committed);
    InReader([&] { EXPECT_EQ(Content(), committed); });
    Begin();
  };
  Point("refs/heads/staged", base_);
  expect_private();
  ASSERT_OK(t_->PutFile(id_, "description", {"staged"}));
  expect_private();
  Commit(base_, {Edit::Put("c", "staged")});
  expect_private();
  if (GetParam().refs == RefFormat::kReftable) {
    ASSERT_OK(t_->SetRefFormat(id_, RefFormat::kFiles));
    expect_private();
  }
}

TEST_P(ReusedDirectoryTest, WhatACommandWritesReachesNoLaterOne) {
  BeginReadOnly();
  const std::string committed = Content();
  for (const char* const script :
       {"git branch new main", "git config x.y z", "touch file", "rm HEAD", "rm config; false",
        "mkdir directory", "echo >> objects/info/alternates"}) {
    EXPECT_THAT(Shell(script, {.allows_failure = true}), HasSubstr("would be lost")) << script;
    EXPECT_EQ(Content(), committed) << script;
  }
  for (const char* const script :
       {"echo text | git hash-object -w --stdin", "git read-tree main", "touch FETCH_HEAD",
        "mkdir refs/empty", "chmod 700 refs", "chmod 700 .", "git branch new main; false"}) {
    EXPECT_THAT(Shell(script), Not(HasSubstr("would be lost"))) << script;
    EXPECT_EQ(Content(), committed) << script;
  }
  EXPECT_EQ(Git({"branch", "new", "main"}, {.discards_changes = true}), "");
  EXPECT_EQ(Content(), committed);
}

TEST_P(ReusedDirectoryTest, CommandsThatOverlapDoNotSeeEachOther) {
  const std::string committed = Content();
  int overlaps = 0;
  // The output is more than a pipe holds, so the command still runs.
  const auto overlap = [&](absl::string_view) {
    if (overlaps++ > 0) return absl::OkStatus();
    InReader([&] {
      EXPECT_EQ(Content(), committed);
      EXPECT_THAT(Git({"branch", "inner", "main"}), HasSubstr("would be lost"));
    });
    return absl::OkStatus();
  };
  const std::string prints = "head -c 2000000 /dev/zero";
  EXPECT_THAT(Shell("git branch outer main;" + prints, {.output = overlap}),
              HasSubstr("would be lost"));
  EXPECT_GT(std::exchange(overlaps, 0), 0);
  EXPECT_EQ(Shell(prints, {.output = overlap}), "");
  EXPECT_GT(overlaps, 0);
}

TEST_P(ReusedDirectoryTest, AChangeBetweenTwoCommandsIsBlamedOnNeither) {
  const std::string first = Directory();
  world_.git().Run("touch -d yesterday " + Live() + "/config");
  EXPECT_EQ(RefNames(), "refs/heads/main");
  world_.git().Run("rm " + Directory() + "/HEAD");
  EXPECT_EQ(RefNames(), "refs/heads/main");
  EXPECT_NE(Directory(), first);
}

TEST_P(ReusedDirectoryTest, AnAcceptedFileReachesTheNextCommandAndSnapshot) {
  ASSERT_OK(t_->PutFile(id_, "description", {"old"}));
  CommitAndBegin();
  const auto shared = [&] {
    return world_.git().Run("cat " +
                            store().ReadSnapshot(GitStore::Path("a")).value()->absolute_path() +
                            "/description");
  };
  EXPECT_EQ(Shell("cat description"), "old");
  EXPECT_EQ(shared(), "old");

  world_.git().Run(absl::StrCat("printf new >new; mv new ", Live(), "/description"));
  ASSERT_OK(store().AcceptDamage(id_, txn::Accepted::kRefsAndFiles));

  InReader([&] { EXPECT_EQ(Shell("cat description"), "new"); });
  EXPECT_EQ(shared(), "new");
}

TEST_P(ReusedDirectoryTest, APrunedPackIsNeitherKeptNorRead) {
  const ObjectId lost = Commit(base_, {Edit::Put("c", "lost")});
  Point("refs/heads/topic", lost);
  CommitAndBegin();
  Point("refs/heads/topic", ObjectId());
  CommitAndBegin();
  EXPECT_TRUE(Finds(lost));
  ASSERT_OK(t_->RepackObjects(id_, PruneAll()));
  EXPECT_FALSE(Finds(lost));
  InReader([&] { EXPECT_TRUE(Finds(lost)); });
  CommitAndBegin();
  ASSERT_OK(store().Checkpoint());
  ASSERT_OK(store().RunBackgroundWork());
  EXPECT_FALSE(Finds(lost));
  EXPECT_TRUE(Finds(base_));
  EXPECT_EQ(world_.git().Run("find store/snapshots -path '*/objects/*' ! -path '*/info*'"), "");
}

TEST_P(ReusedDirectoryTest, EachReaderHasTheLinksOfItsSnapshot) {
  const RepositoryId pool = id_;
  const ObjectId pooled = Commit(base_, {Edit::Put("c", "only in the pool")});
  id_ = Create("member");
  CommitAndBegin();
  EXPECT_FALSE(Finds(pooled));
  ASSERT_OK(t_->LinkAlternate(id_, pool));
  EXPECT_TRUE(Finds(pooled));
  InReader([&] { EXPECT_FALSE(Finds(pooled)); });
  CommitAndBegin();
  EXPECT_TRUE(Finds(pooled));
  Meanwhile([&] { ASSERT_OK(t_->UnlinkAlternate(id_, pool)); });
  for (int round = 0; round < 2; ++round) {
    EXPECT_TRUE(Finds(pooled));
    InReader([&] { EXPECT_FALSE(Finds(pooled)); });
  }

  // An archive or a diff also keeps the pool of its snapshot.
  Meanwhile([&] { ASSERT_OK(t_->LinkAlternate(id_, pool)); });
  BeginReadOnly();
  Meanwhile([&] { ASSERT_OK(t_->UnlinkAlternate(id_, pool)); });
  ASSERT_OK_AND_ASSIGN(const auto direct, txn::EnvironmentOfLiveObjects(*t_, id_));
  EXPECT_EQ(Git({"cat-file", "-t", pooled.ToHex()}, {.environment = direct}), "commit");
  EXPECT_THAT(Git({"rev-parse", "--git-path", "objects"}, {.environment = direct}),
              HasSubstr(Live()));
}

}  // namespace
}  // namespace repotxn::testing
