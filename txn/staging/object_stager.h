// Provides the private directories and payload files in which transactions stage objects.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_STAGING_OBJECT_STAGER_H_
#define REPOTXN_TXN_STAGING_OBJECT_STAGER_H_

#include <memory>

#include "absl/status/statusor.h"
#include "txn/apply/payload_manager.h"
#include "txn/commit/pack_jobs.h"
#include "txn/staging/recent_copies.h"
#include "txn/staging/staged_objects.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class ObjectStager {
 public:
  ObjectStager(StoreRoot* root, CommittedState* state, PayloadManager* payloads,
               SnapshotMaker* snapshots)
      : root_(root), state_(state), payloads_(payloads), snapshots_(snapshots) {}

  // See Store::StageObjects().
  absl::StatusOr<std::shared_ptr<StagedObjects>> StageObjects(const TransactionId& id,
                                                              const RepositoryPath& path,
                                                              ObjectFormat format_if_absent);
  // `live` is null for a repository that does not exist yet. Without `options.shallow`, Git sees
  // the newest committed file.
  absl::StatusOr<std::shared_ptr<StagedObjects>> StageObjectsOf(
      const TransactionId& id, std::shared_ptr<RepositoryState> live, ObjectFormat format,
      StagingOptions options = {});
  std::shared_ptr<TransactionPayload> PayloadOf(const TransactionId& id) {
    return payloads_->Of(id);
  }
  // For Git to walk the history of `live` as it is at `at`, a snapshot in use. The `shallow` file
  // on disk may still list a commit whose parents count again, and Git would leave them out.
  absl::StatusOr<std::shared_ptr<StagedObjects>> StageObjectsToWalk(
      const TransactionId& id, const std::shared_ptr<RepositoryState>& live, wal::Lsn at,
      StagingOptions options = {});
  DiskSpace* space() { return root_->space(); }
  PackJobs* pack_jobs() { return &pack_jobs_; }
  RecentCopies& recent_copies() { return recent_copies_; }

 private:
  absl::StatusOr<std::shared_ptr<StagedObjects>> Create(const TransactionId& id,
                                                        std::shared_ptr<RepositoryState> live,
                                                        ObjectFormat format,
                                                        const StagingOptions& options,
                                                        HoldOwner owner = HoldOwner::kTransaction);

  StoreRoot* const root_;
  CommittedState* const state_;
  PayloadManager* const payloads_;
  SnapshotMaker* const snapshots_;
  PackJobs pack_jobs_;
  RecentCopies recent_copies_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_OBJECT_STAGER_H_
