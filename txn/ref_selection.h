// What Transaction::SelectRefs() returns. It may outlive the transaction and the store.
#ifndef REPOTXN_TXN_REF_SELECTION_H_
#define REPOTXN_TXN_REF_SELECTION_H_

#include "refs/ref_list.h"
#include "wal/lsn.h"

namespace repotxn::txn {

struct RefSelection {
  refs::RefList refs;
  // No ref or file of the repository changed after this LSN and up to the transaction's snapshot.
  wal::Lsn changed = {};
  // The repository has a ref file that cannot be read. Such a ref is not listed.
  bool has_unreadable_refs = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REF_SELECTION_H_
