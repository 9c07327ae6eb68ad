#include "protocol/fetch/git_search.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "tests/objects/git_sandbox.h"
#include "tests/txn/git_store.h"
#include "txn/stored_objects.h"

namespace repotxn::protocol {
namespace {

TEST(GitSearchTest, AFetchIsSearchedOnlyIfItSpansNoLargePush) {
  repotxn::testing::GitStore world;
  const RepositoryId id = world.Create("r");
  world.git().Run(R"sh(git init -q -b main work
      for n in $(seq 124); do
        printf 'commit refs/heads/main\ncommitter A <a@example.org> %d +0000\ndata 0\n' $n
      done | git -C work fast-import --quiet)sh");
  const std::vector<int> tips = {123, 122, 2, 1, 0};  // The third push is the large one.
  std::vector<ObjectId> ids;
  for (const int tip : tips) {
    const std::string revision = absl::StrCat("main~", tip);
    ASSERT_OK(world.Push("work", revision, "r", "refs/heads/main",
                         ids.empty() ? "" : "^" + ids.back().ToHex()));
    ids.push_back(world.git().Oid("git -C work rev-parse " + revision));
  }
  const auto reader = world.store().Begin({}).value();
  const auto packs = txn::ListPackDeltas(*reader, id).value();
  const auto lookup = txn::StoredObjects::Of(*reader, id).value()->Lookup().value();
  for (size_t want = 0; want < ids.size(); ++want) {
    for (size_t have = 0; have < want; ++have) {
      FetchRequest request;
      request.wants = {ids[want]};
      request.haves = {ids[have]};
      EXPECT_EQ(AsksOnlyForUnsearched(request, packs, *lookup), want < 2 || have > 2)
          << have << ".." << want;
    }
  }
}

TEST(GitSearchTest, AShallowRepositoryIsSearchedUnlessAWantLeadsBeyondItsHistory) {
  repotxn::testing::GitSandbox git;
  // All commits have the same time, so the walk passes the client's commit before the wanted one.
  git.Run(R"sh(git init -q -b main work
      for n in 1 2 3; do git -C work commit -q --allow-empty -m $n; done
      git clone -q --bare --depth 2 "file://$PWD/work" r.git
      git -C r.git branch other $(git -C r.git commit-tree -m other 'main^{tree}')
      git -C r.git repack -adq)sh");
  const auto lookup =
      objects::ObjectLookup::Open(&git.fs(), storage::StorePath::Literal("r.git/objects"), {})
          .value();
  const std::vector<txn::PackDeltas> packs = {
      {lookup->sets().at(0)->Names().at(0), txn::PackOrigin::kJoined}};
  FetchRequest request;
  request.wants = {git.Oid("git -C r.git rev-parse main")};

  request.haves = {git.Oid("git -C r.git rev-parse main~1")};
  EXPECT_TRUE(AsksOnlyForUnsearched(request, packs, *lookup));
  request.haves = {git.Oid("git -C r.git rev-parse other")};
  EXPECT_FALSE(AsksOnlyForUnsearched(request, packs, *lookup));
}

}  // namespace
}  // namespace repotxn::protocol
