#include "objects/repack/repack.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "objects/write/quarantine.h"
#include "tests/objects/git_sandbox.h"
#include "tests/support/status_matchers.h"

namespace repotxn::objects {
namespace {

// A released server accepted such commits, so a store may still have one.
TEST(UnparsableGarbageTest, KeepsWhatItRefersToAndStopsNoPrune) {
  testing::GitSandbox git;
  git.Run("git init -q --bare r.git");
  const std::string write = " | git -C r.git hash-object -w --stdin --literally";
  const std::string unused = git.Line("echo unused" + write);
  const std::string blob = git.Line("echo used" + write);
  const std::string tree = git.Line("printf '100644 blob " + blob + "\\tf' | git -C r.git mktree");
  const std::string commit = git.Line("echo tree " + tree + write + " -t commit");
  git.Write("ids", unused + "\n" + blob + "\n" + tree + "\n" + commit + "\n");

  RepackRequest request;
  request.packs = {"pack-" + git.Line("git -C r.git pack-objects -q objects/pack/pack < ids")};
  git.Run("git -C r.git prune-packed");
  request.snapshot = storage::StorePath::Literal("snapshot");
  request.objects = storage::StorePath::Literal("r.git/objects");
  request.expire_before = absl::InfiniteFuture();
  request.unexpiring = {*ObjectId::FromHex(commit)};
  ObjectSnapshotOptions snapshot;
  snapshot.live_repository = request.objects.Parent();
  ASSERT_OK(MakeObjectSnapshot(git.fs(), request.snapshot, snapshot));

  ASSERT_OK_AND_ASSIGN(const RepackedObjects result, RepackObjects(git.fs(), request, {}));
  EXPECT_THAT(result.expired, ::testing::ElementsAre(*ObjectId::FromHex(unused)));
  EXPECT_EQ(result.cruft, 3);
}

TEST(WholeHistoryTest, CopiesThatAreHeldAlreadyGiveWayWhenRoomIsShort) {
  for (const bool has_room : {true, false}) {
    testing::GitSandbox git;
    // Each commit has three objects. The pool has the first ten commits, and the member has all.
    git.Run(R"sh(
        git init -q --bare r.git; git init -q --bare pool.git
        for n in $(seq 410); do
          printf 'commit refs/heads/main\ncommitter A <a@example.org> %d +0000\ndata 0\n' $n
          printf 'M 644 inline file\ndata <<END\n%d\nEND\n' $n
        done | git -C r.git fast-import --quiet
        echo main~400 | git -C r.git pack-objects -q --revs ../pool.git/objects/pack/pack
        echo ../../pool.git/objects >r.git/objects/info/alternates)sh");
    RepackRequest request;
    request.packs = {git.Line("basename r.git/objects/pack/*.pack .pack")};
    request.snapshot = storage::StorePath::Literal("snapshot");
    request.objects = storage::StorePath::Literal("r.git/objects");
    request.alternates = {storage::StorePath::Literal("pool.git/objects")};
    request.tips = {git.Oid("git -C r.git rev-parse main")};
    request.unsearched = request.packs;
    request.whole_history_bytes_max = INT64_MAX;
    request.before_writing = [has_room](int64_t, int64_t objects) {
      return has_room || objects <= 1200 ? absl::OkStatus() : absl::ResourceExhaustedError("full");
    };
    ObjectSnapshotOptions snapshot;
    snapshot.live_repository = request.objects.Parent();
    ASSERT_OK(MakeObjectSnapshot(git.fs(), request.snapshot, snapshot));

    ASSERT_OK_AND_ASSIGN(const RepackedObjects result, RepackObjects(git.fs(), request, {}));
    EXPECT_EQ(result.reachable, has_room ? 1230 : 1200);
    EXPECT_EQ(result.borrowed.size(), has_room ? 0 : 30);
  }
}

}  // namespace
}  // namespace repotxn::objects
