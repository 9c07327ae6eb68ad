// Deletes packs that committed entries have removed. Thread-safe.
#ifndef REPOTXN_TXN_RETENTION_UNLINK_CONDEMNED_H_
#define REPOTXN_TXN_RETENTION_UNLINK_CONDEMNED_H_

#include "txn/apply/entry_applier.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Deletes the removed packs that no snapshot needs. One that cannot be deleted is logged and left
// for the next call.
absl::Status UnlinkCondemned(CommittedState& committed, EntryApplier& applier);

// The size of the packs that await deletion.
int64_t CondemnedBytes(const CommittedState& committed);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_UNLINK_CONDEMNED_H_
