// Lists refs for the library's own servers, without copying them.
#ifndef REPOTXN_TXN_REF_SELECTION_H_
#define REPOTXN_TXN_REF_SELECTION_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "refs/ref_list.h"
#include "storage/id128.h"
#include "txn/transaction.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// It may outlive the transaction and the store.
struct RefSelection {
  refs::RefList refs;
  // No ref or file of the repository changed after this LSN and up to the transaction's snapshot.
  wal::Lsn changed = {};
  // The repository has a ref file that cannot be read. Such a ref is not listed.
  bool has_unreadable_refs = false;
};

// The refs that match any of `prefixes`, at a cost that does not depend on how many of them are
// packed. It has the errors and the conflicts of Transaction::ListRefs().
absl::StatusOr<RefSelection> SelectRefs(Transaction& transaction, const RepositoryId& id,
                                        std::vector<std::string> prefixes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REF_SELECTION_H_
