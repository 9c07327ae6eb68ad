#include "wal/format/format_level.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "services/scan/copy_stream.h"
#include "tests/support/fault_file_system.h"
#include "tests/txn/crash_sweep.h"
#include "tests/txn/replicas.h"
#include "txn/format/store_file.h"
#include "txn/rebuild_catalogue.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::testing {
namespace {

using ::testing::Each;
using ::testing::HasSubstr;

// Zero if the file is missing or damaged.
wal::FormatLevel LevelInFile(World& world, absl::string_view name = "STORE") {
  const auto content = storage::ReadFile(world.fs(), *storage::StorePath::Parse(name));
  return txn::StoreFileLevel(content.value_or("")).value_or(0);
}

absl::Status CreateAtPath(World& world, absl::string_view path) {
  const auto create = [&](txn::Transaction& txn) {
    return txn.CreateRepository(Path(path), {}).status();
  };
  return world.store().Run({}, create).status;
}

bool HasRepositoryAt(World& world, absl::string_view path) {
  return world.Begin()->OpenRepository(Path(path)).ok();
}

TEST(FormatLevelTest, ManifestsCarryTheLowestLevelThatFits) {
  const RepositoryId id = *RepositoryId::FromHex(std::string(32, 'b'));
  const std::vector<std::pair<wal::Operation, char>> cases = {
      {wal::CreateRepository{.id = id, .path = "a.b/c.", .head_target = "h"}, 1},
      {wal::CreateRepository{.id = id, .path = "a", .head_target = "h", .adopted_from = ".a"}, 1},
      {wal::MakeDirectory{id, "hooks/.d"}, 1},
      {wal::CreateRepository{.id = id, .path = "a/.b", .head_target = "h"}, 2},
      {wal::RemoveRepository{id, ".a"}, 2},
      {wal::SetPath{id, ".a/b", "b"}, 2},
      {wal::SetPath{id, "b", "a/.b/c"}, 2},
      {wal::EnsureGroup{".a"}, 2},
      {wal::RemoveGroup{"a/.b"}, 2}};
  for (const auto& [operation, level] : cases) {
    wal::Manifest manifest;
    manifest.transaction_id = *TransactionId::FromHex(std::string(32, 'c'));
    manifest.operations = {operation, wal::EnsureGroup{"plain"}};
    const std::string bytes = wal::EncodeManifest(manifest);
    EXPECT_EQ(bytes[1], level) << "operation " << operation.index();  // the first field's value
    EXPECT_THAT(wal::DecodeManifest(bytes), IsOk());
  }
}

TEST(FormatLevelTest, RisesAtTheFirstDotNameAndStays) {
  World world;
  world.TakeNoCompactFormat();
  ASSERT_THAT(world.Open(), IsOk());
  ASSERT_THAT(CreateAtPath(world, "org/a.b"), IsOk());
  ASSERT_THAT(world.Begin()->EnsureGroup(".never-committed"), IsOk());
  ASSERT_THAT(world.Reopen(), IsOk());
  EXPECT_EQ(LevelInFile(world), 1U);

  ASSERT_THAT(CreateAtPath(world, "org/.github"), IsOk());
  EXPECT_EQ(LevelInFile(world), 2U);
  EXPECT_EQ(LevelInFile(world, "meta/STORE"), 2U);
  ASSERT_THAT(world.Reopen(), IsOk());
  world.Drop();
  ASSERT_THAT(storage::RemoveTree(world.fs(), txn::layout::Metadata()), IsOk());
  ASSERT_THAT(
      txn::RebuildCatalogue({&world.fs(), &world.clock(), &world.random()}, World::Options()),
      IsOk());
  ASSERT_THAT(world.Open(), IsOk());
  EXPECT_EQ(LevelInFile(world), 2U);
  EXPECT_TRUE(HasRepositoryAt(world, "org/.github"));
}

TEST(FormatLevelTest, RefusesAStoreAboveTheNewestLevel) {
  const StoreId id = *StoreId::FromHex(std::string(32, 'a'));
  EXPECT_THAT(txn::ParseStoreFile(txn::StoreFileContent(id, id, wal::kNewestFormatLevel + 1)),
              StatusIs(absl::StatusCode::kUnimplemented));
}

TEST(FormatLevelTest, NoCrashLeavesADotNameInALevelOneStore) {
  World world;
  world.TakeNoCompactFormat();
  ASSERT_THAT(world.Open(SmallOptions()), IsOk());
  ASSERT_THAT(world.fs().SyncAll(), IsOk());
  CrashSweep sweep(&world.fs());
  sweep.Record([&] {
    ASSERT_TRUE(world.store().Run({}, [](auto& txn) { return txn.EnsureGroup(".a"); }).committed());
    sweep.NoteAcknowledged();
  });
  int half_raised = 0;
  for (CrashSweep::Image& image : sweep.images()) {
    SCOPED_TRACE(image.when);
    World after;
    after.owned_fs() = std::move(image.fs);
    const wal::FormatLevel level = LevelInFile(after);
    half_raised += level != LevelInFile(after, "meta/STORE") ? 1 : 0;
    ASSERT_THAT(after.Open(SmallOptions()), IsOk());
    const bool has_group = after.Begin()->ListGroup(".a").ok();
    EXPECT_TRUE(has_group || !image.is_acknowledged);
    EXPECT_TRUE(!has_group || level == 2);
    EXPECT_EQ(LevelInFile(after, "meta/STORE"), level);
  }
  EXPECT_GT(half_raised, 0);
}

TEST(FormatLevelTest, WritesTheFilesAgainAfterAFailedSync) {
  World world;
  world.TakeNoCompactFormat();
  FaultFileSystem fault(&world.fs());
  ASSERT_THAT(world.OpenOn(&fault, SmallOptions()), IsOk());
  int renames = 0;
  fault.SetWatcher([&](FileOperation operation, const storage::StorePath& path) {
    renames += operation == FileOperation::kRename && path == txn::layout::StoreFile() ? 1 : 0;
  });
  fault.AddRule(
      {.operation = FileOperation::kSyncDirectory, .status = absl::UnavailableError("sync")});
  EXPECT_FALSE(CreateAtPath(world, ".a").ok());
  EXPECT_EQ(renames, 1);
  EXPECT_THAT(CreateAtPath(world, ".a"), IsOk());
  EXPECT_EQ(renames, 2);
  world.Drop();
}

class ClusterFormatLevelTest : public ::testing::Test {
 protected:
  void SetUp() override {
    // A cluster that logs inventories has the newest level from its start on.
    nodes_.KeepNoInventories();
    ASSERT_THAT(nodes_.Found(), IsOk());
  }

  std::vector<wal::FormatLevel> Levels() {
    std::vector<wal::FormatLevel> levels;
    levels.reserve(nodes_.size());
    for (size_t i = 0; i < nodes_.size(); ++i) levels.push_back(LevelInFile(nodes_.world(i)));
    return levels;
  }
  auto RowsButTheBarrier() {
    auto rows = nodes_.engine().rows();
    rows.erase(nodes_.replica(0).log()->keys().barrier());
    return rows;
  }

  Replicas nodes_{3};
};

TEST_F(ClusterFormatLevelTest, WaitsForEveryMember) {
  const auto rows = RowsButTheBarrier();
  nodes_.LetRead(2, 1);
  const absl::Status old = CreateAtPath(nodes_.world(0), ".a");
  EXPECT_THAT(old, StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(old.ToString(), HasSubstr("node n2 reads only level 1"));
  nodes_.link(2)->Serve("format.newest_level", nullptr);
  const absl::Status starting = CreateAtPath(nodes_.world(0), ".a");
  EXPECT_THAT(starting, StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(starting.ToString(),
              HasSubstr("node n2 has not confirmed (the node is starting or stopping)"));
  nodes_.Crash(2);
  const absl::Status down = CreateAtPath(nodes_.world(0), ".a");
  EXPECT_THAT(down, StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(down.ToString(), HasSubstr("node n2"));
  ASSERT_THAT(nodes_.Open(2), IsOk());
  EXPECT_THAT(CreateAtPath(nodes_.world(1), ".a"), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(Levels(), Each(1U));
  EXPECT_EQ(RowsButTheBarrier(), rows);

  ASSERT_THAT(CreateAtPath(nodes_.world(0), ".a"), IsOk());
  nodes_.Crash(0);
  nodes_.Crash(2);
  EXPECT_THAT(Levels(), Each(2U));

  // From now on a member may be down.
  ASSERT_THAT(nodes_.Open(2), IsOk());
  ASSERT_THAT(nodes_.replica(2).TakeOver(), IsOk());
  EXPECT_THAT(CreateAtPath(nodes_.world(2), ".b"), IsOk());
}

TEST_F(ClusterFormatLevelTest, RaisesANodeThatFollowsAndAddsNoOlderOne) {
  ASSERT_THAT(CreateAtPath(nodes_.world(0), ".a"), IsOk());
  const size_t joining = nodes_.Grow();
  ASSERT_THAT(nodes_.Open(joining), IsOk());
  nodes_.LetRead(joining, 1);
  const absl::Status added = nodes_.replica(0).ChangeMembers({Node(joining), {}});
  EXPECT_THAT(added, StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(added.ToString(), HasSubstr("node n3 reads only level 1"));
  EXPECT_EQ(LevelInFile(nodes_.world(joining)), 1U);

  ASSERT_THAT(nodes_.Follow(joining), IsOk());
  nodes_.Crash(joining);
  EXPECT_EQ(LevelInFile(nodes_.world(joining)), 2U);
  ASSERT_THAT(nodes_.Open(joining), IsOk());
  EXPECT_THAT(nodes_.replica(0).ChangeMembers({Node(joining), {}}), IsOk());
}

TEST_F(ClusterFormatLevelTest, CopiesHaveTheLevelOfTheirSource) {
  const size_t early = nodes_.Grow();
  ASSERT_THAT(nodes_.Copy(early, 0), IsOk());
  ASSERT_THAT(CreateAtPath(nodes_.world(0), ".a"), IsOk());
  const size_t late = nodes_.Grow();
  ASSERT_THAT(nodes_.Copy(late, 0), IsOk());
  EXPECT_EQ(LevelInFile(nodes_.world(early)), 1U);
  EXPECT_EQ(LevelInFile(nodes_.world(late)), 2U);

  // The header is the newest level that the receiver reads.
  const auto begun =
      nodes_.link(early)->Call(Node(0), txn::kCopyBeginMethod, "1", {}, {}, absl::Seconds(1));
  EXPECT_THAT(begun.status().ToString(), HasSubstr("node n3 reads only level 1"));
}

}  // namespace
}  // namespace repotxn::testing
