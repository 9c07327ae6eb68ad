// Frees old versions and conflict history, and aborts transactions that are idle or retain too
// much. RunRound() takes one caller at a time. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_RETENTION_MEMORY_LIMITER_H_
#define REPOTXN_TXN_RETENTION_MEMORY_LIMITER_H_

#include <atomic>
#include <vector>

#include "txn/commit/commit_pipeline.h"
#include "txn/commit/outcome_table.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class MemoryLimiter {
 public:
  MemoryLimiter(StoreRoot* root, CommittedState* state, CommitPipeline* pipeline,
                OutcomeTable* outcomes)
      : root_(root), state_(state), pipeline_(pipeline), outcomes_(outcomes) {}

  void RunRound();
  void AddTo(StoreMetrics* metrics) const;

 private:
  void EndIdleTransactions();
  void TrimToOldestReader();
  void EndOldestTransactionsBeyondBounds();
  void CloseUnusedRepositories();
  void SlowAdmission(int64_t overlay_bytes);
  bool SnapshotsKeepTooMuch() const;
  void GiveUp(const std::vector<SnapshotRegistry::Ended>& ended, absl::string_view why);

  StoreRoot* const root_;
  CommittedState* const state_;
  CommitPipeline* const pipeline_;
  OutcomeTable* const outcomes_;
  std::atomic<int64_t> history_bytes_{0}, ended_idle_{0}, ended_too_old_{0};
  absl::Duration closed_unused_at_;  // monotonic
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_MEMORY_LIMITER_H_
