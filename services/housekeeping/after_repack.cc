#include "services/housekeeping/after_repack.h"

#include "absl/strings/str_cat.h"
#include "services/housekeeping/job_transaction.h"
#include "storage/base/errno_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/staging/shallow_rules.h"

namespace repotxn::txn {

void FollowUpRepack(CommittedState& state, TransactionManager& transactions,
                    RepositoryState* repository, PackJob::Terms terms,
                    const storage::WaitLimit& limit, TaskResult* result) {
  const RepositoryId& id = repository->id();
  const auto pools = state.AlternatesOf(repository, ScopedSnapshot(state.registry()).lsn());
  if (!pools.ok() || !pools->empty()) {
    const auto share = [&](Transaction& transaction, PackJob*) {
      MarkAsHousekeeping(transaction);
      return transaction.SharePacks(id).status();
    };
    // Sharing concerns all packs, so it keeps its turn and no merge begins meanwhile.
    const CommitResult shared = RunAsJob(transactions, id, terms, limit, share);
    // A repository that was deleted since its repack has nothing left to do. On a full disk, the
    // next repack shares.
    if (!absl::IsNotFound(shared.status) && !storage::IsOutOfSpace(shared.status))
      result->status = shared.status;
    result->did_work |= shared.committed() && shared.lsn != wal::Lsn::Zero();
  }
  RunOptions options;
  options.begin.deadline = limit.deadline;
  options.begin.cancellation = limit.cancellation;
  // This conflicts with any push, so it must not be part of the long transaction above.
  const CommitResult trimmed =
      transactions.Run(options, [&](Transaction& transaction) -> absl::Status {
        ActiveTransaction& txn = MarkAsHousekeeping(transaction);
        const auto read = [&] { return ShallowWithoutStaleLines(txn, id); };
        REPOTXN_ASSIGN_OR_RETURN(const auto content, txn.Read(read, &id));
        if (!content) return absl::OkStatus();
        return content->empty() ? transaction.RemoveFile(id, "shallow")
                                : transaction.PutFile(id, "shallow", {.content = *content});
      });
  // A stale line does no harm until the next repack, for example in a read-only repository.
  if (!trimmed.committed()) {
    storage::LogInfo(absl::StrCat("cannot remove stale lines from the shallow file of repository ",
                                  id.ToHex(), ": ", trimmed.status.message()));
  }
}

}  // namespace repotxn::txn
