// Removes deleted repositories for good.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_RETENTION_PURGER_H_
#define REPOTXN_TXN_RETENTION_PURGER_H_

#include <string>

#include "absl/status/statusor.h"
#include "txn/apply/entry_applier.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/retention/checkpointer.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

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
  absl::Status PurgeDue();

  StoreRoot* const root_;
  CommittedState* const state_;
  EntryApplier* const applier_;
  CommitPipeline* const pipeline_;
  Checkpointer* const checkpointer_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_PURGER_H_
