// Concurrent readers of one state wait for a single snapshot directory.
#include <atomic>
#include <functional>
#include <latch>
#include <memory>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "storage/base/sync.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "tests/runner/labels.h"
#include "tests/support/fault_file_system.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"
#include "txn/store.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

class SnapshotSharingTest : public ::testing::Test, private storage::SchedulingHook {
 protected:
  using Shown = std::shared_ptr<const txn::SnapshotDirectory>;
  static constexpr int kWaiters = 19;

  void SetUp() override {
    ASSERT_OK_AND_ASSIGN(disk_, storage::OpenPosixFileSystem(temporary_.path()));
    fs_ = std::make_unique<FaultFileSystem>(disk_.get());
    ASSERT_OK_AND_ASSIGN(
        store_, txn::Store::Open({fs_.get(), nullptr, nullptr}, {.create_if_missing = true,
                                                                 .segment_bytes = 64 << 10,
                                                                 .background_thread = false,
                                                                 .reserve_bytes = 0}));
    Change();
    storage::SetSchedulingHook(this);
  }
  void TearDown() override { storage::SetSchedulingHook(nullptr); }

  void Change() {
    const txn::CommitResult result = store_->Run({}, [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, txn.EnsureRepository(path_, {}));
      return txn.PutFile(id, "description", {std::to_string(changed_.value())});
    });
    ASSERT_OK(result.status);
    changed_ = result.lsn;
  }

  // Stops one reader while it links its directory, runs `meanwhile`, and lets it go on once
  // kWaiters more are waiting. Returns what each got, the builder first; null after an error.
  std::vector<Shown> ReadTogether(const std::function<void()>& meanwhile = [] {}) {
    std::latch building(1), waiting(kWaiters);
    std::atomic<bool> is_first = true;
    waiting_ = &waiting;
    fs_->SetWatcher([&](FileOperation operation, const storage::StorePath&) {
      if (operation != FileOperation::kLink || !is_first.exchange(false)) return;
      building.count_down();
      waiting.wait();
    });
    std::vector<Shown> shown(kWaiters + 1);
    std::vector<std::jthread> readers;
    for (Shown& each : shown) {
      readers.emplace_back([&, is_waiter = !readers.empty()] {
        is_uncounted_waiter_ = is_waiter;
        each = store_->ReadSnapshot(path_).value_or(nullptr);
      });
      if (readers.size() > 1) continue;
      building.wait();
      meanwhile();
    }
    readers.clear();
    fs_->SetWatcher(nullptr);
    return shown;
  }

  void ExpectWaitersShareTheNewestState(const std::vector<Shown>& shown) {
    ASSERT_NE(shown[1], nullptr);
    EXPECT_GE(shown[1]->lsn(), changed_);
    EXPECT_EQ(std::set<Shown>(shown.begin() + 1, shown.end()).size(), 1u);
  }

  TempDirectory temporary_;
  std::unique_ptr<storage::FileSystem> disk_;
  std::unique_ptr<FaultFileSystem> fs_;
  std::unique_ptr<txn::Store> store_;
  const txn::RepositoryPath path_ = *txn::RepositoryPath::Parse("r");
  wal::Lsn changed_;

 private:
  void OnSchedulingPoint() override {}
  // A reader waits either for the snapshot or, if it builds its own, for the repository's latch.
  void BeforeLock(const storage::Mutex*, storage::MutexRank rank) override {
    if (rank == storage::MutexRank::kMaterializer) NoteWaiting();
  }
  bool Wait(storage::Mutex*, storage::MutexRank rank) override {
    if (rank == storage::MutexRank::kSnapshot) NoteWaiting();
    return false;
  }
  void NoteWaiting() {
    if (std::exchange(is_uncounted_waiter_, false)) waiting_->count_down();
  }

  static inline thread_local bool is_uncounted_waiter_ = false;
  std::latch* waiting_ = nullptr;
};

TEST_F(SnapshotSharingTest, FortyReadersOfTwoStatesBuildTwoSnapshots) {
  for (int state = 1; state <= 2; ++state) {
    const std::vector<Shown> shown = ReadTogether();
    ExpectWaitersShareTheNewestState(shown);
    EXPECT_EQ(shown[0], shown[1]);
    EXPECT_EQ(store_->Metrics().snapshots_made, state);
    Change();
  }
}

TEST_F(SnapshotSharingTest, ReadersWhoComeAfterACommitDoNotTakeTheOlderSnapshot) {
  const std::vector<Shown> shown = ReadTogether([&] {
    const auto set_head = [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, txn.OpenRepository(path_));
      return txn.UpdateRef(id, {refs::RefName::Head(), std::nullopt,
                                refs::RefValue::Symbolic(*refs::RefName::Parse("refs/heads/new"))});
    };
    changed_ = store_->Run({}, set_head).lsn;
  });
  ExpectWaitersShareTheNewestState(shown);
  EXPECT_LT(shown[0]->lsn(), changed_);
  EXPECT_EQ(store_->Metrics().snapshots_made, 2);
}

TEST_F(SnapshotSharingTest, AWaiterTakesOverFromABuilderThatFails) {
  for (const absl::Status& status : {absl::UnavailableError("I/O"), absl::CancelledError("stop")}) {
    const int64_t made = store_->Metrics().snapshots_made;
    const std::vector<Shown> shown =
        ReadTogether([&] { fs_->AddRule({.operation = FileOperation::kLink, .status = status}); });
    EXPECT_EQ(shown[0], nullptr);
    ExpectWaitersShareTheNewestState(shown);
    EXPECT_EQ(store_->Metrics().snapshots_made, made + 1);
    Change();
  }
}

}  // namespace
}  // namespace repotxn::testing
