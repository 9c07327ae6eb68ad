// What became of a transaction: the outcome law of the error model, as types.
//
// Whoever called commit can always tell committed, not committed, or unknown. An unknown outcome is returned only when
// a sync failed, ownership was lost, or the wait ended after admission; Store::OutcomeOf answers later. In a cluster it is also
// returned when the node cannot tell whether an earlier call with the same id has committed; repeat the call then.
#ifndef REPOTXN_TXN_OUTCOME_H_
#define REPOTXN_TXN_OUTCOME_H_

#include <string>

#include "../storage/id128.h"
#include "../wal/lsn.h"
#include "absl/status/status.h"

namespace repotxn::txn {

enum class CommitOutcome : uint8_t {
  kCommitted,
  kNotCommitted,
  kUnknown,
  kPending,  // The transaction with this id still runs. Only OutcomeOf() and Run() of Store return it.
};

// "committed", "not committed", "unknown", "pending".
const char* CommitOutcomeName(CommitOutcome outcome);

// Answer of Commit, Run and OutcomeOf.
struct CommitResult {
  CommitOutcome outcome = CommitOutcome::kNotCommitted;
  // Committed: its place in the log; Zero for a transaction that changed nothing.
  wal::Lsn lsn;
  TransactionId transaction_id;
  // OK when committed. Not committed: the reason (kAborted with a conflict detail, ...). Unknown: kUnavailable; or
  // kDeadlineExceeded, kCancelled when the wait ended after admission. A second commit fails, with the outcome of the first.
  absl::Status status;
  // Body runs that it took (Run only).
  int attempts = 1;
  // An earlier call with this request id or transaction id has committed, and this is its outcome. Nothing that this call
  // has staged was stored, so values that its body computed, such as a new repository's id, mean nothing.
  bool is_repeat = false;
  // Committed: the BeginOptions::at_least with which any node shows the result, also if nothing had to change.
  wal::Lsn read_lsn = wal::Lsn::Zero();

  bool committed() const { return outcome == CommitOutcome::kCommitted; }
};

// The message of an error for the user of a request. Unlike status.message(), it leaves out the paths
// of other repositories, such as lenders and forks, and the actors of other transactions. Pass the
// status as the library returned it, since a copy of its message alone cannot be told apart. Thread-safe.
std::string MessageForClient(const absl::Status& status);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_OUTCOME_H_
