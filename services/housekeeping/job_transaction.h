// Runs a transaction as a job of txn/commit/pack_jobs.h. Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_JOB_TRANSACTION_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_JOB_TRANSACTION_H_

#include "absl/functional/function_ref.h"
#include "txn/calls/transaction_manager.h"
#include "txn/commit/pack_jobs.h"

namespace repotxn::txn {

inline ActiveTransaction& MarkAsHousekeeping(Transaction& transaction) {
  ActiveTransaction& txn = ActiveTransaction::Of(transaction);
  transaction.SetActor("repotxn", "housekeeping");
  txn.set_pack_use(PackUse::kUpkeep);
  return txn;
}

// Waits for the job's turn, and then is like TransactionManager::Run().
inline CommitResult RunAsJob(TransactionManager& transactions, const RepositoryId& id,
                             PackJob::Terms terms, const storage::WaitLimit& limit,
                             absl::FunctionRef<absl::Status(Transaction&, PackJob*)> body) {
  RunOptions options;
  options.begin.deadline = limit.deadline;
  options.begin.cancellation = limit.cancellation;
  // A replay can line up for a contended key, but cannot wait for another turn, because its
  // snapshot would keep every pack that is replaced meanwhile. So both get a second chance.
  options.retries_max = 1;
  CommitResult result;
  for (int turn = 0; turn < 2; ++turn) {
    PackJob job(transactions.stager()->pack_jobs(), id, terms);
    result.status = job.AwaitTurn(limit);
    if (!result.status.ok()) break;
    result = transactions.Run(options,
                              [&](Transaction& transaction) { return body(transaction, &job); });
    if (!absl::IsAborted(result.status)) break;
  }
  return result;
}

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_JOB_TRANSACTION_H_
