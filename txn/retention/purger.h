// Removes deleted repositories for good, and the pools of fork networks that have no members left.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_RETENTION_PURGER_H_
#define REPOTXN_TXN_RETENTION_PURGER_H_

#include <deque>
#include <optional>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "txn/apply/entry_applier.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/retention/checkpointer.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

// kFailedPrecondition if a deleted repository borrows from `id`, and so could not be undeleted
// without it.
absl::Status CheckNoDeletedBorrower(CommittedState& committed, const RepositoryId& id, wal::Lsn at);

class Purger {
 public:
  Purger(StoreRoot* root, CommittedState* state, EntryApplier* applier, CommitPipeline* pipeline,
         Checkpointer* checkpointer)
      : root_(root),
        state_(state),
        applier_(applier),
        pipeline_(pipeline),
        checkpointer_(checkpointer) {}

  // Purges some of the repositories whose undelete time has passed.
  absl::Status PurgeRemoved();
  // See Store::PurgeRepository().
  absl::Status PurgeNow(const RepositoryId& id);
  // Moves the directory to `released_to`, if given, instead of removing it. Returns false if the
  // repository was undeleted or purged meanwhile, or still has readers.
  absl::StatusOr<bool> PurgeRepository(const RemovedRow& due, wal::Lsn snapshot,
                                       const std::string& released_to = "",
                                       bool waits_for_readers = true);

 private:
  // The keys of a purged repository that are not deleted yet.
  struct LeftKeys {
    wal::PartitionId partition = 0;
    std::string prefix;
    std::string after = {};  // The rows up to this one are deleted.
  };

  absl::Status PurgeDue();
  // Spares a repository from which one borrows that waits for its name (kRemovedUntilNamed).
  absl::Status PurgeUnlessNeeded(const RemovedRow& due, wal::Lsn snapshot);
  // Returns false if the repository has to be looked at again.
  absl::StatusOr<bool> RemovePoolIfUnused(const RepositoryId& id, bool waits_for_readers);
  absl::Status RemoveUnusedPools() ABSL_LOCKS_EXCLUDED(mutex_);
  // Takes a step of the pass over all pools, which an unlink or a change of owner starts again.
  absl::Status SearchForPools() ABSL_LOCKS_EXCLUDED(mutex_);
  // Takes a step of the one pass for pools that an earlier process or owner has only deleted.
  absl::Status SearchForDeletedPools() ABSL_LOCKS_EXCLUDED(mutex_);
  // Adds as many deletions as fit into one entry, and returns whether those are all.
  absl::StatusOr<bool> AddDeletions(wal::Lsn snapshot, LeftKeys* keys, wal::Manifest* manifest);
  void NoteLeft(LeftKeys keys) ABSL_LOCKS_EXCLUDED(mutex_);
  // Commits at most one entry. Returns false if no keys were left.
  absl::StatusOr<bool> DeleteLeftKeys() ABSL_LOCKS_EXCLUDED(mutex_);
  // Takes a step of the one pass that finds what an earlier process or owner has left.
  absl::Status SearchForLeftKeys() ABSL_LOCKS_EXCLUDED(mutex_);

  StoreRoot* const root_;
  CommittedState* const state_;
  EntryApplier* const applier_;
  CommitPipeline* const pipeline_;
  Checkpointer* const checkpointer_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::deque<LeftKeys> left_ ABSL_GUARDED_BY(mutex_);
  std::optional<std::string> search_after_ ABSL_GUARDED_BY(mutex_) = "";  // unset after the pass
  std::string purge_after_ ABSL_GUARDED_BY(mutex_);
  // Repositories that have lost a borrower, or that the search has found.
  std::set<RepositoryId> doubtful_pools_ ABSL_GUARDED_BY(mutex_);
  std::optional<std::string> pools_after_ ABSL_GUARDED_BY(mutex_) = "";    // unset after the pass
  std::optional<std::string> deleted_after_ ABSL_GUARDED_BY(mutex_) = "";  // The same.
  uint64_t unlinks_seen_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_PURGER_H_
