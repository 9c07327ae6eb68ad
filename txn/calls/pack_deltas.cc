#include "txn/pack_deltas.h"

#include "txn/calls/object_calls.h"
#include "txn/staging/delta_records.h"

namespace repotxn::txn {

absl::StatusOr<std::vector<PackDeltas>> ListPackDeltas(Transaction& transaction,
                                                       const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const TransactionParts parts, TransactionParts::Of(transaction, id));
  return parts.Call(id, [&](const ActiveCall& call) -> absl::StatusOr<std::vector<PackDeltas>> {
    REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
    return DeltasOfChain(*parts.state, id, parts.changes->snapshot_lsn);
  });
}

}  // namespace repotxn::txn
