// Commits open transactions. Does the checks and I/O that precede the critical section.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_STAGING_TRANSACTION_COMMITTER_H_
#define REPOTXN_TXN_STAGING_TRANSACTION_COMMITTER_H_

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "locks/intent_queue.h"
#include "txn/apply/payload_manager.h"
#include "txn/commit/slow_writers.h"
#include "txn/staging/active_transaction.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class TransactionCommitter {
 public:
  TransactionCommitter(StoreRoot* root, const TransactionContext& context, PayloadManager* payloads,
                       locks::IntentQueue* intents, const SlowWriters* slow_writers,
                       std::function<void()> wake_background)
      : root_(root),
        applier_(context.applier),
        payloads_(payloads),
        outcomes_(context.outcomes),
        intents_(intents),
        slow_writers_(slow_writers),
        wake_background_(std::move(wake_background)) {}

  // See Transaction::Commit(). The caller then ends the transaction.
  CommitResult CommitChanges(ActiveTransaction& txn);
  // The first half of Transaction::CommitAsync(). Returns the commit if it got an LSN, and
  // otherwise null and `*result`. The caller then ends the transaction.
  std::unique_ptr<PendingCommit> StartCommit(ActiveTransaction& txn, CommitResult* result);

  // How long the transaction has taken, if that makes it a slow writer (txn/commit/slow_writers.h).
  std::optional<absl::Duration> SlowLengthOf(const ActiveTransaction& txn) const;
  // Notes the lines to stand in after `commit` has lost on `key`.
  void NoteLoss(ActiveTransaction& txn, const PendingCommit& commit,
                const locks::LockKey& key) const;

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
  std::optional<CommitResult> Reserve(ActiveTransaction& txn, PendingCommit* commit,
                                      Cleanup* cleanup);
  // The same for a transaction that needs an entry.
  std::optional<CommitResult> ReserveEntry(ActiveTransaction& txn, PendingCommit* commit,
                                           Cleanup* cleanup);
  // The steps of ReserveEntry(), in order. The first adds the packs that the calls have left for
  // the commit. The second encodes the entry.
  absl::Status FinishStaging(ActiveTransaction& txn);
  absl::StatusOr<EntryLevels> MakeEntry(const ActiveTransaction& txn, bool logs_inventories,
                                        PendingCommit* commit, Cleanup* cleanup);
  // Refuses what the repositories or the store cannot take, whatever the conflict check will say.
  absl::Status CheckEntry(ActiveTransaction& txn, const PendingCommit& commit);
  // Returns false, and takes none, if CommitPipeline::RaiseLevelsFor() does.
  absl::StatusOr<bool> TakeLsn(ActiveTransaction& txn, const EntryLevels& levels,
                               PendingCommit* commit);
  // Lets the writers that stand in line for the keys of `commit` go first. kAborted if it is put
  // off.
  absl::Status YieldToLines(ActiveTransaction& txn, const PendingCommit& commit);
  void CleanUp(const Cleanup& cleanup, const CommitResult& result);
  // Lets a reserved commit outlive its transaction.
  void PrepareToDetach(ActiveTransaction& txn, Cleanup cleanup, PendingCommit* commit);

  StoreRoot* const root_;
  EntryApplier* const applier_;
  PayloadManager* const payloads_;
  OutcomeTable* const outcomes_;
  locks::IntentQueue* const intents_;
  const SlowWriters* const slow_writers_;
  const std::function<void()> wake_background_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_TRANSACTION_COMMITTER_H_
