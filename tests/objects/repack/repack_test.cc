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

}  // namespace
}  // namespace repotxn::objects
