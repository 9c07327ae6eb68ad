// An unadoption leaves no deleted fork without its objects.
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/txn/git_store.h"
#include "tests/txn/world.h"

namespace repotxn::testing {
namespace {

TEST(ReleaseTest, IsRefusedUntilADeletedBorrowerIsPurged) {
  for (const bool is_source_deleted : {false, true}) {
    SCOPED_TRACE(is_source_deleted);
    World world;
    ASSERT_OK(world.Open());
    txn::Store& store = world.store();
    const RepositoryId source = world.Create("source"), fork = world.Create("fork");
    ASSERT_OK(store.Run({}, [&](auto& txn) { return txn.LinkAlternate(fork, source); }).status);
    ASSERT_OK(store.Run({}, [&](auto& txn) { return txn.DeleteRepository(fork); }).status);
    if (is_source_deleted) {
      ASSERT_OK(store.Run({}, [&](auto& txn) { return txn.DeleteRepository(source); }).status);
    }

    const absl::Status refused = store.Unadopt(source, "leaving.git");

    EXPECT_THAT(refused, StatusIs(absl::StatusCode::kFailedPrecondition));
    EXPECT_THAT(refused.ToString(), ::testing::HasSubstr(fork.ToHex()));
    ASSERT_OK(store.PurgeRepository(fork));
    EXPECT_OK(store.Unadopt(source, "leaving.git"));
  }
}

TEST(ReleaseTest, TellsTheSourceOfAForkHowToLeaveItsNetwork) {
  GitStore world;
  const RepositoryId source = world.Create("source");
  const auto fork = [&](txn::Transaction& txn) {
    return txn.ForkRepository(source, *txn::RepositoryPath::Parse("fork"), {}).status();
  };
  ASSERT_OK(world.store().Run({}, fork).status);

  EXPECT_THAT(world.store().Unadopt(source, "leaving.git").ToString(),
              ::testing::HasSubstr("repo unlink PATH POOL"));
}

}  // namespace
}  // namespace repotxn::testing
