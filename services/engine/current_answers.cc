#include "txn/current_answers.h"

#include "services/replica/replica_engine.h"
#include "storage/status_macros.h"
#include "txn/commit/freshness.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

absl::Status CatchUpWithCluster(Store& store, absl::Time deadline,
                                const storage::CancellationToken& cancellation) {
  if (store.replica() == nullptr) return absl::OkStatus();
  return ReplicaEngine::Of(&store)
      ->freshness()
      ->CatchUp({storage::Clock::System(), deadline, cancellation})
      .status();
}

absl::Status CatchUpForRead(Store& store, absl::Time deadline,
                            const storage::CancellationToken& cancellation) {
  if (store.replica() == nullptr) return absl::OkStatus();
  return ReplicaEngine::Of(&store)->freshness()->CatchUpForRead(
      {storage::Clock::System(), deadline, cancellation});
}

bool TryToCatchUpWithCluster(Store& store, absl::Time deadline,
                             const storage::CancellationToken& cancellation) {
  if (store.replica() == nullptr) return true;
  const storage::WaitLimit limit{storage::Clock::System(), deadline, cancellation};
  return ReplicaEngine::Of(&store)->freshness()->CatchUp(limit, /*is_patient=*/false).ok();
}

absl::StatusOr<std::unique_ptr<Transaction>> BeginDryRun(Store& store, absl::Time deadline) {
  BeginOptions begin;
  begin.deadline = deadline;
  REPOTXN_ASSIGN_OR_RETURN(std::unique_ptr<Transaction> transaction, store.Begin(begin));
  ActiveTransaction::Of(*transaction).SkipConfirmations();
  return transaction;
}

RefusalCheck::RefusalCheck(Store& store, absl::Time deadline,
                           const storage::CancellationToken& cancellation) {
  if (store.replica() == nullptr) return;
  freshness_ = std::make_shared<RequestFreshness>(
      ReplicaEngine::Of(&store)->freshness(),
      storage::WaitLimit{storage::Clock::System(), deadline, cancellation});
}

absl::StatusOr<bool> RefusalCheck::IsCurrent(wal::Lsn seen) {
  if (freshness_ == nullptr) return true;
  REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn oldest, freshness_->OldestCurrent());
  return seen >= oldest;
}

absl::Status RefusalCheck::CheckNotOvertaken(wal::Lsn seen) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_current, IsCurrent(seen));
  if (is_current || freshness_->has_kept_log()) return absl::OkStatus();
  return absl::UnavailableError("this node no longer owns the store");
}

}  // namespace repotxn::txn
