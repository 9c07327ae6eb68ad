// The record of a move lasts until its path is taken, and the host's keys do not show it.
#include "txn/calls/moved_path.h"

#include <functional>
#include <string>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "storage/base/client_message.h"
#include "tests/txn/replicas.h"
#include "tests/txn/world.h"
#include "wal/format/reserved_keys.h"

namespace repotxn::testing {
namespace {

// "free", "deleted", or the path to which the repository at `path` has moved.
std::string FateOfPath(World& world, absl::string_view path) {
  const absl::Status status = txn::CheckNotMovedAway(*world.Begin(), Path(path));
  if (status.ok()) return "free";
  EXPECT_THAT(status, StatusIs(absl::StatusCode::kNotFound));
  return txn::NewPathNamedBy(status).value_or("deleted");
}

class MovedPathTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(world_.Open());
    id_ = world_.Create("old");
  }
  void Do(absl::FunctionRef<absl::Status(txn::Transaction&)> body) {
    ASSERT_OK(world_.store().Run({}, body).status);
  }
  void Move(const RepositoryId& id, absl::string_view to) {
    Do([&](auto& txn) { return txn.MoveRepository(id, Path(to)); });
  }
  void Delete(absl::string_view path) {
    Do([&](auto& txn) { return txn.DeleteRepository(txn.OpenRepository(Path(path)).value()); });
  }

  World world_;
  RepositoryId id_;
};

TEST_F(MovedPathTest, FollowsTheRepositoryAndSurvivesACrash) {
  Move(id_, "middle");
  Move(id_, "secret");
  world_.CrashAndKeep({CrashSurvival::kNothing, 0, 0});
  ASSERT_OK(world_.Open());

  EXPECT_EQ(FateOfPath(world_, "old"), "secret");
  EXPECT_EQ(FateOfPath(world_, "middle"), "secret");
  EXPECT_THAT(storage::ClientMessage(txn::CheckNotMovedAway(*world_.Begin(), Path("old"))),
              ::testing::Not(::testing::HasSubstr("secret")));
  Delete("secret");
  EXPECT_EQ(FateOfPath(world_, "old"), "deleted");
  EXPECT_EQ(FateOfPath(world_, "secret"), "free");
  ASSERT_OK(world_.store().PurgeRepository(id_));
  EXPECT_EQ(FateOfPath(world_, "old"), "deleted");
}

TEST_F(MovedPathTest, EndsWithEveryWayToTakeThePath) {
  const RepositoryId deleted = world_.Create("deleted"), other = world_.Create("other");
  Delete("deleted");
  const std::function<absl::Status(txn::Transaction&)> ways[] = {
      [&](auto& txn) { return txn.CreateRepository(Path("old"), {}).status(); },
      [&](auto& txn) {
        return txn.ForkRepository(other, Path("old"), {.network = false}).status();
      },
      [&](auto& txn) { return txn.UndeleteRepository(deleted, Path("old")); },
      [&](auto& txn) { return txn.MoveRepository(other, Path("old")); }};
  for (const auto& take : ways) {
    Move(id_, "old");
    Move(id_, "new");
    ASSERT_EQ(FateOfPath(world_, "old"), "new");
    Do(take);
    EXPECT_EQ(FateOfPath(world_, "old"), "free");
    Do([&](auto& txn) {
      return txn.MoveRepository(txn.OpenRepository(Path("old")).value(),
                                Path(absl::StrCat("away", &take - ways)));
    });
  }
}

TEST_F(MovedPathTest, OnlyTheNetEffectOfATransactionCounts) {
  const RepositoryId other = world_.Create("other");
  Do([&](txn::Transaction& txn) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn.MoveRepository(id_, Path("passed")));
    REPOTXN_RETURN_IF_ERROR(txn.MoveRepository(other, Path("old")));
    return txn.MoveRepository(id_, Path("other"));
  });
  Delete("old");
  Delete("other");

  for (const char* const path : {"old", "other", "passed"})
    EXPECT_EQ(FateOfPath(world_, path), "free") << path;
}

TEST_F(MovedPathTest, IsNoKeyOfTheHost) {
  const txn::KeySpace keys = txn::KeySpace::OfStore();
  ASSERT_OK(world_.store().CreateConsumer("host", {}));
  const auto scanner = world_.Begin();
  ASSERT_OK(scanner->ScanKeys(keys, "", "", 10));

  Move(id_, "new");

  EXPECT_THAT(world_.Begin()->ScanKeys(keys, "", "", 10).value(), ::testing::IsEmpty());
  EXPECT_THAT(world_.store().NextEntries("host", {})->at(0).key_changes, ::testing::IsEmpty());
  EXPECT_THAT(scanner->DeleteKey(keys, absl::StrCat(wal::kMoveKeyPrefix, "old")),
              StatusIs(absl::StatusCode::kInvalidArgument));
  ASSERT_OK(scanner->PutKey(keys, "k", "v"));
  EXPECT_TRUE(scanner->Commit().committed());
}

TEST(MovedPathInClusterTest, EveryNodeKnowsIt) {
  Replicas cluster(3);
  ASSERT_OK(cluster.Found());
  const RepositoryId id = cluster.world(0).Create("old");
  const auto move = [&](txn::Transaction& txn) { return txn.MoveRepository(id, Path("new")); };
  ASSERT_OK(cluster.world(0).store().Run({}, move).status);
  ASSERT_OK(cluster.FollowAll());

  EXPECT_EQ(FateOfPath(cluster.world(2), "old"), "new");
}

}  // namespace
}  // namespace repotxn::testing
