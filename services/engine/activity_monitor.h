// Implements Activity from what the commit path records.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_ENGINE_ACTIVITY_MONITOR_H_
#define REPOTXN_TXN_ENGINE_ACTIVITY_MONITOR_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "services/engine/disk_meter.h"
#include "storage/base/sync.h"
#include "storage/base/time_histogram.h"
#include "txn/activity.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/commit/outcome_table.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"
#include "wal/log/positions.h"

namespace repotxn::txn {

class ActivityMonitor final : public Activity {
 public:
  ActivityMonitor(StoreRoot* root, CommittedState* state, OutcomeTable* outcomes,
                  CommitPipeline* pipeline, std::function<wal::Positions()> positions);

  // Part of each round of background work.
  void RunRound();

  bool is_owner() const override { return !pipeline_->is_follower(); }
  std::vector<OpenTransaction> OpenTransactions() override;
  absl::Status Abort(const TransactionId& id, absl::string_view by) override;
  absl::Status Cancel(const TransactionId& id) override;
  std::shared_ptr<TrackedTransaction> TrackAs(const TransactionId& id, absl::string_view actor,
                                              absl::string_view origin) override;
  std::shared_ptr<TrackedTransaction> Track(absl::string_view actor, absl::string_view origin,
                                            const RepositoryPath& repository) override;
  std::vector<Conflict> RecentConflicts(int limit) override;
  std::vector<ContendedKey> ContendedKeys(int limit) override;
  std::vector<ActivitySample> Samples() override ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::optional<DiskUsage>> MeasureDisk(absl::Duration patience) override;
  absl::StatusOr<int64_t> FreeBytes() override;
  std::vector<std::string> RepositoriesSetAside() override;
  std::vector<HeldFiles> Holds() override;
  std::string DescribeOldTransaction() override;
  UnreadableRepositories RepositoriesGitCannotRead() override ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  // Each hold with the number of replaced packs that it keeps, most first.
  std::vector<std::pair<int64_t, HoldTerms>> CountHeldPacks();
  // Ends the work of a record that has just been aborted.
  void Interrupt(const TransactionId& id, TransactionRecord& record);
  void SampleIfDue() ABSL_LOCKS_EXCLUDED(mutex_);
  UnreadableRepositories FindUnreadable();
  // Its path, or its id if that cannot be found.
  std::string NameOf(const RepositoryId& id);
  ConflictKey Describe(const locks::LockKey& key);

  StoreRoot* const root_;
  CommittedState* const state_;
  OutcomeTable* const outcomes_;
  CommitPipeline* const pipeline_;
  const std::function<wal::Positions()> positions_;
  Committer* const committer_;
  DiskMeter disk_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::deque<ActivitySample> samples_ ABSL_GUARDED_BY(mutex_);
  // The monotonic time and the counters at the end of the last sample.
  absl::Duration sampled_at_ ABSL_GUARDED_BY(mutex_);
  int64_t sampled_conflicts_ ABSL_GUARDED_BY(mutex_) = 0;
  storage::TimeCounts sampled_latencies_ ABSL_GUARDED_BY(mutex_);
  UnreadableRepositories unreadable_ ABSL_GUARDED_BY(mutex_);
  absl::Duration unreadable_until_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ENGINE_ACTIVITY_MONITOR_H_
