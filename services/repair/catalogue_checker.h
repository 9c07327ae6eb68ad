// Compares the catalogue with the directories and repairs what it can (txn/reconciler.h).
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_MAINTENANCE_CATALOGUE_CHECKER_H_
#define REPOTXN_TXN_MAINTENANCE_CATALOGUE_CHECKER_H_

#include <atomic>
#include <map>
#include <optional>

#include "absl/status/statusor.h"
#include "services/repair/reconcile_scan.h"
#include "txn/apply/entry_applier.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/reconciler.h"
#include "txn/retention/checkpointer.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

// Remembers what earlier rounds saw and decides what is due. Thread-compatible.
class Reconciler {
 public:
  // Takes what a round found (sorted, each once) at `now`; returns what is to be done about, in
  // order.
  std::vector<Discrepancy> Decide(const std::vector<Discrepancy>& found, absl::Time now,
                                  const ReconcileOptions& options);

 private:
  struct Seen {
    int rounds = 0;
    absl::Time first;
  };
  std::map<Discrepancy, Seen> seen_;
};

class CatalogueChecker {
 public:
  CatalogueChecker(StoreRoot* root, CommittedState* state, EntryApplier* applier,
                   CommitPipeline* pipeline, Checkpointer* checkpointer)
      : root_(root),
        state_(state),
        applier_(applier),
        pipeline_(pipeline),
        checkpointer_(checkpointer) {}

  // Runs a complete scan.
  absl::StatusOr<ReconcileReport> Reconcile(const ReconcileOptions& options)
      ABSL_LOCKS_EXCLUDED(reconcile_mutex_);
  // Runs the next step of the background scan if it is due.
  absl::Status ReconcileWhenDue() ABSL_LOCKS_EXCLUDED(reconcile_mutex_);
  void AddTo(StoreMetrics* metrics) const;

 private:
  // Continues `scan`. Repairs and reports once it is complete.
  absl::StatusOr<std::optional<ReconcileReport>> ReconcileStep(ReconcileScan* scan,
                                                               const ReconcileOptions& options)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(reconcile_mutex_);
  // Returns false if the repair is no longer needed or not possible now.
  absl::StatusOr<bool> ActOn(const Discrepancy& discrepancy);

  StoreRoot* const root_;
  CommittedState* const state_;
  EntryApplier* const applier_;
  CommitPipeline* const pipeline_;
  Checkpointer* const checkpointer_;
  storage::Mutex reconcile_mutex_{storage::MutexRank::kLifecycle};
  Reconciler reconciler_ ABSL_GUARDED_BY(reconcile_mutex_);
  ReconcileProgress reconcile_progress_;
  std::atomic<int64_t> discrepancies_{0}, reconciled_{0};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_CATALOGUE_CHECKER_H_
