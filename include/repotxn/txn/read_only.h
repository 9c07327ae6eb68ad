// The read-only switch of a repository.
//
// After a transaction that turns the switch on has committed, no transaction changes the
// repository's refs or files, or adds objects or a pool to it, even if it began earlier. Such a
// commit fails with kPermissionDenied, or with kAborted and then kPermissionDenied when it is
// retried. Reads, forks, keys, unlinking, moving, deleting, housekeeping and clearing the sharing
// mark are still allowed.
//
// The switch is committed, logged and replicated with the transaction. The functions have the
// errors and the threading rules of Transaction.
#ifndef REPOTXN_TXN_READ_ONLY_H_
#define REPOTXN_TXN_READ_ONLY_H_

#include "../storage/id128.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::txn {

class Transaction;

// The switch is on while the repository has a file with this name. Only SetReadOnly() creates or
// removes it. Code that copies a repository's files must leave it out.
inline constexpr absl::string_view kReadOnlyMarker = "repotxn-read-only";

// The state at the snapshot, or the one that `transaction` has staged. A declared read.
absl::StatusOr<bool> IsReadOnly(Transaction& transaction, const RepositoryId& id);

// Stages the new state, unless the repository has it already. A transaction may change the
// repository before it turns the switch on, or after it has turned it off. After turning it on, a
// call that would change the repository fails with kPermissionDenied.
absl::Status SetReadOnly(Transaction& transaction, const RepositoryId& id, bool read_only);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_READ_ONLY_H_
