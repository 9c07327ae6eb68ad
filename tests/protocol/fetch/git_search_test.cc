#include "protocol/fetch/git_search.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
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

}  // namespace
}  // namespace repotxn::protocol
