// The open store that backups and the archive are taken from, and what it remembers about them.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_BACKUP_BACKUP_SOURCE_H_
#define REPOTXN_TXN_BACKUP_BACKUP_SOURCE_H_

#include <array>
#include <atomic>
#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "services/repair/rebuild_mark.h"
#include "services/scan/repository_inspector.h"
#include "storage/base/sync.h"
#include "txn/apply/copy_view.h"
#include "txn/backup.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/retention/checkpointer.h"
#include "txn/retention/consumer_table.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"

namespace repotxn::txn::backup {

// In a restored store, the id of the first store that it descends from.
inline constexpr absl::string_view kFamilyKey = "m/backup-family";

// The files in meta/ in which a server notes its retention times for offline commands. A backup
// holds each as a row with this prefix, which no copied row has.
inline constexpr absl::string_view kRetentionRowPrefix = "m/backups/retention/";
// A backup's row with the store's wal::Positions, from which a restore learns the consumers' names.
inline constexpr absl::string_view kBackupConsumersKey = "m/backups/consumers";
inline constexpr std::array<absl::string_view, 3> kRetentionFileNames = {
    "OUTCOME_RETENTION", "REF_HISTORY_OBJECTS", "UNREACHABLE_GRACE"};

class BackupSource {
 public:
  struct Identity {
    StoreId family, incarnation;
    bool is_restored = false;
    // On the node that a cluster has grown from, the incarnation of that single server.
    StoreId as_single{};
  };

  BackupSource(StoreRoot* root, CommittedState* state, NodeRole* role, EntryApplier* applier,
               CommitPipeline* pipeline, Checkpointer* checkpointer, ConsumerTable* positions)
      : root_(root),
        state_(state),
        role_(role),
        applier_(applier),
        pipeline_(pipeline),
        checkpointer_(checkpointer),
        positions_(positions) {}

  absl::StatusOr<Identity> ReadIdentity() const;
  bool is_replica() const { return role_->is_replica(); }
  bool is_only_copy() const { return role_->is_only_copy(); }
  // Whether this is a cluster node without any entry. It has the identity of the store, so a
  // restore would take whatever it wrote for the store's newest state.
  bool is_empty_node() const {
    return !is_only_copy() && state_->committed_lsn() == wal::Lsn::Zero();
  }
  // As OpenBackupDirectory(), but creates a missing path, no more readable than the store.
  // kInvalidArgument if it is inside the store.
  absl::StatusOr<std::unique_ptr<Directory>> OpenDirectory(
      const std::string& location, const storage::CancellationToken& cancel,
      const storage::BucketOptions& options = {}) const;
  // No later entry has touched a repository so far. It may not be visible yet.
  wal::Lsn NewestStarted() const;
  // No node of the cluster had a later entry when the call began. Only the owner can tell, by
  // asking the sequencer. Any other node returns Lsn::Max().
  wal::Lsn ConfirmClusterEnd() const;

  // Renews the claim of the store's history to `directory`
  // (services/backup_directory/history_claims.h). Only a command `insists`, which takes the
  // directory from any other store. Without it, `directory` must be the store's usual one. Returns
  // the history that it yields to. kFailedPrecondition if the directory is another store's.
  absl::StatusOr<std::optional<StoreId>> ClaimHistory(Directory* directory, bool insists);

  // Set by LoadStatus(), before any other thread uses the object.
  const std::optional<RebuildMark>& last_rebuild() const { return last_rebuild_; }
  // Whether a backup of the store's own history has the catalogue from before a rebuild.
  bool PredatesRebuild(const BackupInfo& backup) const;
  // A rebuild loses kFamilyKey. This takes it from a backup of the store's own history.
  absl::Status RecoverFamily(Directory* directory) const;

  absl::Status LoadStatus();
  BackupStatus status() const ABSL_LOCKS_EXCLUDED(status_mutex_);
  void UpdateStatus(absl::FunctionRef<void(BackupStatus&)> update)
      ABSL_LOCKS_EXCLUDED(status_mutex_);
  // Logs a failure: nothing relies on the stored status.
  void SaveStatus(storage::MetadataSync sync);

  StoreRoot* root() const { return root_; }
  CommittedState* state() const { return state_; }
  CopyViews* views() const { return applier_->materializer()->copy_views(); }
  RepositoryInspector inspector() const { return {root_, state_, applier_}; }
  wal::Replicator* log() const { return pipeline_->log(); }
  Checkpointer* checkpointer() const { return checkpointer_; }
  ConsumerTable* positions() const { return positions_; }

 private:
  absl::StatusOr<std::optional<StoreId>> RenewClaim(Directory* directory, bool insists) const;

  StoreRoot* const root_;
  CommittedState* const state_;
  NodeRole* const role_;
  EntryApplier* const applier_;
  CommitPipeline* const pipeline_;
  Checkpointer* const checkpointer_;
  ConsumerTable* const positions_;
  std::optional<RebuildMark> last_rebuild_;
  // Whether the store's history was the current one at the last look. It is not stored, since an
  // old image of a replaced store would then take the directory back.
  std::atomic<bool> was_current_{false};
  storage::Mutex save_mutex_{storage::MutexRank::kRegistry};
  mutable storage::Mutex status_mutex_{storage::MutexRank::kLeaf};
  BackupStatus status_ ABSL_GUARDED_BY(status_mutex_);
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_BACKUP_SOURCE_H_
