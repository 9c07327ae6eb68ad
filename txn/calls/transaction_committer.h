// Commits and ends open transactions. Does the checks and I/O that precede the critical section.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_STAGING_TRANSACTION_COMMITTER_H_
#define REPOTXN_TXN_STAGING_TRANSACTION_COMMITTER_H_

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "locks/intent_queue.h"
#include "txn/apply/entry_applier.h"
#include "txn/apply/payload_manager.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/commit/outcome_table.h"
#include "txn/commit/slow_writers.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/call_errors.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class TransactionCommitter {
 public:
  TransactionCommitter(StoreRoot* root, CommittedState* state, EntryApplier* applier,
                       PayloadManager* payloads, CommitPipeline* pipeline, OutcomeTable* outcomes,
                       TransactionValidator* validator, ObjectStager* stager,
                       locks::IntentQueue* intents, const SlowWriters* slow_writers,
                       std::function<void()> wake_background)
      : root_(root),
        state_(state),
        applier_(applier),
        payloads_(payloads),
        pipeline_(pipeline),
        outcomes_(outcomes),
        validator_(validator),
        stager_(stager),
        intents_(intents),
        slow_writers_(slow_writers),
        wake_background_(std::move(wake_background)) {}

  // See Transaction::Commit(). The caller then calls End().
  CommitResult CommitChanges(StagedChanges* changes);
  // The first half of Transaction::CommitAsync(). Returns the commit if it got an LSN, and
  // otherwise null and `*result`. The caller then calls End().
  std::unique_ptr<PendingCommit> StartCommit(StagedChanges* changes, CommitResult* result);
  AsyncCommits* async() { return pipeline_->async(); }
  // Releases the snapshot, directories and id of a transaction, and ends its Git children.
  void End(StagedChanges* changes, bool outcome_unknown);

  // How long the transaction has taken, if that makes it a slow writer (txn/commit/slow_writers.h).
  std::optional<absl::Duration> SlowLengthOf(const StagedChanges& changes) const;
  // Notes the lines to stand in after `commit` has lost on `key`.
  void NoteLoss(const PendingCommit& commit, const locks::LockKey& key,
                StagedChanges* changes) const;

 private:
  // What remains to be done once the outcome of a commit is known.
  struct Cleanup {
    TransactionId id;
    std::shared_ptr<TransactionPayload> payload;  // null if there is none
    std::vector<RepositoryId> created;
    int64_t manifest_bytes = 0;
    int64_t file_bytes = 0;
  };

  // Takes a commit through its critical section. Returns nothing if it got an LSN, and otherwise
  // the final result.
  std::optional<CommitResult> Reserve(StagedChanges* changes, PendingCommit* commit,
                                      Cleanup* cleanup);
  // The two cases of Reserve().
  CommitResult CommitNothing(const StagedChanges& changes);
  std::optional<CommitResult> ReserveEntry(StagedChanges* changes, PendingCommit* commit,
                                           Cleanup* cleanup);
  // The steps of ReserveEntry(), in order. The first adds the packs that the calls have left for
  // the commit. The second encodes the entry.
  absl::Status FinishStaging(StagedChanges* changes);
  absl::StatusOr<EntryLevels> MakeEntry(const StagedChanges& changes, bool logs_inventories,
                                        PendingCommit* commit, Cleanup* cleanup);
  // Refuses what the repositories or the store cannot take, whatever the conflict check will say.
  absl::Status CheckEntry(const PendingCommit& commit, StagedChanges* changes);
  // Returns false, and takes none, if CommitPipeline::RaiseLevelsFor() does.
  absl::StatusOr<bool> TakeLsn(const EntryLevels& levels, StagedChanges* changes,
                               PendingCommit* commit);
  // Lets the writers that stand in line for the keys of `commit` go first. kAborted if it is put
  // off.
  absl::Status YieldToLines(const PendingCommit& commit, StagedChanges* changes);
  void CleanUp(const Cleanup& cleanup, const CommitResult& result);
  // Lets a reserved commit outlive its transaction.
  void PrepareToDetach(StagedChanges* changes, Cleanup cleanup, PendingCommit* commit);
  absl::Status Prepare(const StagedChanges& changes, const wal::Manifest& manifest,
                       std::shared_ptr<TransactionPayload>* payload, PendingCommit* commit);
  // kUnavailable if the entry changes a repository whose directory cannot be written.
  absl::Status CheckNotSetAside(const EntryEffects& effects) const;
  // Refuses a commit that may depend on a directory whose work is, or was, deferred.
  absl::Status CheckNotDeferred(const StagedChanges& changes, const EntryEffects& effects);

  StoreRoot* const root_;
  CommittedState* const state_;
  EntryApplier* const applier_;
  PayloadManager* const payloads_;
  CommitPipeline* const pipeline_;
  OutcomeTable* const outcomes_;
  TransactionValidator* const validator_;
  ObjectStager* const stager_;
  locks::IntentQueue* const intents_;
  const SlowWriters* const slow_writers_;
  const std::function<void()> wake_background_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_TRANSACTION_COMMITTER_H_
