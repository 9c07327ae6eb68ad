#include "txn/read_only.h"

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "tests/txn/crash_sweep.h"
#include "tests/txn/replicas.h"
#include "txn/repository_objects.h"

namespace repotxn::testing {
namespace {

using SwitchedChange = std::function<absl::Status(txn::Transaction&, const RepositoryId&)>;

absl::Status SwitchReadOnly(World& world, const RepositoryId& id, bool read_only) {
  return world.store()
      .Run({}, [&](txn::Transaction& txn) { return txn::SetReadOnly(txn, id, read_only); })
      .status;
}

absl::Status MoveMainTo(txn::Transaction& txn, const RepositoryId& id, const refs::RefValue& to) {
  return txn.UpdateRef(id, {.name = Branch("main"), .expected = {}, .value = to});
}

class ReadOnlySwitchTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_OK(world_.Open());
    id_ = world_.Create("frozen");
    other_ = world_.Create("other");
    ASSERT_OK(world_.Set(id_, Branch("main"), World::At(1)).status);
  }
  absl::Status Apply(const SwitchedChange& change) {
    return world_.store().Run({}, [&](txn::Transaction& txn) { return change(txn, id_); }).status;
  }

  World world_;
  RepositoryId id_, other_;
};

TEST_F(ReadOnlySwitchTest, RefusesEveryChangeWheneverItBegan) {
  const std::vector<SwitchedChange> changes = {
      [](auto& txn, auto& id) { return MoveMainTo(txn, id, World::At(2)); },
      [](auto& txn, auto& id) { return MoveMainTo(txn, id, refs::RefValue::Absent()); },
      [](auto& txn, auto& id) {
        return txn.PutFile(id, "description", {"x", 0644});
      },
      [](auto& txn, auto& id) { return txn.RemoveFile(id, "description"); },
      [](auto& txn, auto& id) { return txn.MakeDirectory(id, "new"); },
      [](auto& txn, auto& id) { return txn.Objects(id).value()->WriteBlob("x").status(); },
      [this](auto& txn, auto& id) { return txn.LinkAlternate(id, other_); },
  };
  for (size_t i = 0; i < changes.size(); ++i) {
    SCOPED_TRACE(i);
    const std::string before = world_.Refs(id_);
    const auto early = world_.Begin();
    ASSERT_OK(changes[i](*early, id_));
    const auto untouched = world_.Begin();
    ASSERT_OK(SwitchReadOnly(world_, id_, true));

    EXPECT_THAT(early->Commit().status, StatusIs(absl::StatusCode::kAborted));
    ASSERT_OK(changes[i](*untouched, id_));
    EXPECT_THAT(untouched->Extend(), StatusIs(absl::StatusCode::kAborted));
    EXPECT_THAT(untouched->Commit().status, StatusIs(absl::StatusCode::kAborted));
    EXPECT_EQ(Apply(changes[i]), absl::PermissionDeniedError("repository frozen is read-only"));
    EXPECT_EQ(world_.Refs(id_), before);

    ASSERT_OK(SwitchReadOnly(world_, id_, false));
    EXPECT_OK(Apply(changes[i]));
  }
}

TEST_F(ReadOnlySwitchTest, DoesNotLoseToWritersOrDisturbOtherRepositories) {
  const auto freezer = world_.Begin();
  ASSERT_OK(txn::SetReadOnly(*freezer, id_, true));
  const auto elsewhere = world_.Begin();
  ASSERT_OK(MoveMainTo(*elsewhere, other_, World::At(3)));
  ASSERT_OK(world_.Set(id_, Branch("main"), World::At(2)).status);

  EXPECT_OK(freezer->Commit().status);
  EXPECT_OK(elsewhere->Commit().status);
}

TEST_F(ReadOnlySwitchTest, AllowsWhatKeepsTheContent) {
  ASSERT_OK(SwitchReadOnly(world_, id_, true));
  RepositoryId fork;
  const std::vector<SwitchedChange> changes = {
      [](auto& txn, auto& id) { return txn.MoveRepository(id, Path("moved")); },
      [](auto& txn, auto& id) { return txn.PutKey(txn::KeySpace::OfRepository(id), "k", "v"); },
      [](auto& txn, auto& id) { return txn.DeleteRepository(id); },
      [](auto& txn, auto& id) { return txn.UndeleteRepository(id, Path("back")); },
      [&](auto& txn, auto& id) {
        fork = txn.ForkRepository(id, Path("fork"), {.network = false}).value();
        return absl::OkStatus();
      },
  };
  for (const SwitchedChange& change : changes) {
    ASSERT_OK(Apply(change));
  }
  EXPECT_EQ(txn::IsReadOnly(*world_.Begin(), id_), absl::StatusOr<bool>(true));
  EXPECT_OK(world_.Set(fork, Branch("main"), World::At(2)).status);
}

TEST_F(ReadOnlySwitchTest, OnlyItsOwnCallSetsTheMarker) {
  const std::string marker(txn::kReadOnlyMarker);
  const auto invalid = StatusIs(absl::StatusCode::kInvalidArgument);
  const auto txn = world_.Begin();
  EXPECT_THAT(txn->PutFile(id_, marker, {}), invalid);
  EXPECT_THAT(txn->PutFile(id_, marker + "/x", {}), invalid);
  EXPECT_THAT(txn->MakeDirectory(id_, marker), invalid);
  ASSERT_OK(txn::SetReadOnly(*txn, id_, true));
  EXPECT_THAT(txn->RemoveFile(id_, marker), StatusIs(absl::StatusCode::kPermissionDenied));
  EXPECT_THAT(txn::IsReadOnly(*txn, RepositoryId()), StatusIs(absl::StatusCode::kNotFound));
  txn::BeginOptions reading;
  reading.access = txn::Access::kReadOnly;
  EXPECT_THAT(txn::SetReadOnly(*world_.store().Begin(reading).value(), id_, true),
              StatusIs(absl::StatusCode::kPermissionDenied));
}

// An old snapshot that finds the switch off must not make newer ones believe so.
TEST_F(ReadOnlySwitchTest, MatchesAModelUnderRandomInterleavings) {
  SeededRandom random(5);
  struct Writer {
    std::unique_ptr<txn::Transaction> txn;
    bool saw_read_only;
  };
  std::vector<Writer> writers;
  bool is_read_only = false;
  int committed = 0;
  for (int step = 0; step < 400; ++step) {
    const uint64_t choice = random.Below(8);
    if (choice == 0) {
      is_read_only = !is_read_only;
      ASSERT_OK(SwitchReadOnly(world_, id_, is_read_only));
    } else if (choice == 1) {
      ASSERT_OK(world_.store().RunBackgroundWork());
    } else if (choice < 5 || writers.empty()) {
      writers.push_back({world_.Begin(), is_read_only});
    } else {
      std::swap(writers[random.Below(writers.size())], writers.back());
      const Writer writer = std::move(writers.back());
      writers.pop_back();
      ASSERT_OK(writer.txn->PutFile(id_, absl::StrCat("f", step), {}));
      ASSERT_EQ(txn::IsReadOnly(*writer.txn, id_).value(), writer.saw_read_only) << step;
      if (!writer.txn->Commit().committed()) continue;
      ASSERT_FALSE(is_read_only) << step;
      ++committed;
    }
  }
  EXPECT_GT(committed, 10);
}

TEST_F(ReadOnlySwitchTest, SurvivesACrashAtAnyCall) {
  CrashSweep sweep(&world_.fs());
  sweep.Record([&] {
    ASSERT_OK(SwitchReadOnly(world_, id_, true));
    sweep.NoteAcknowledged();
    ASSERT_OK(world_.store().Materialize());
  });
  for (CrashSweep::Image& image : sweep.images()) {
    World after(7);
    after.owned_fs() = std::move(image.fs);
    ASSERT_OK(after.Open());
    const bool is_read_only = txn::IsReadOnly(*after.Begin(), id_).value();
    EXPECT_TRUE(is_read_only || !image.is_acknowledged) << image.when;
    EXPECT_NE(after.Set(id_, Branch("main"), World::At(2)).committed(), is_read_only) << image.when;
  }
  ASSERT_OK(world_.Reopen());
  EXPECT_FALSE(world_.Set(id_, Branch("main"), World::At(2)).committed());
}

TEST(ReadOnlySwitchClusterTest, HoldsOnTheNextOwner) {
  Replicas cluster(3);
  ASSERT_OK(cluster.Found());
  const RepositoryId id = cluster.Create(0, "frozen");
  ASSERT_OK(SwitchReadOnly(cluster.world(0), id, true));
  cluster.Crash(0);
  ASSERT_OK(cluster.replica(1).TakeOver());

  EXPECT_THAT(cluster.world(1).Set(id, Branch("main"), World::At(1)).status,
              StatusIs(absl::StatusCode::kPermissionDenied));
  ASSERT_OK(SwitchReadOnly(cluster.world(1), id, false));
  EXPECT_OK(cluster.world(1).Set(id, Branch("main"), World::At(1)).status);
}

}  // namespace
}  // namespace repotxn::testing
