#include "txn/pack_deltas.h"

#include <utility>

#include "txn/calls/transaction_parts.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/live_objects.h"

namespace repotxn::txn {

absl::StatusOr<std::vector<PackDeltas>> ListPackDeltas(Transaction& transaction,
                                                       const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const TransactionParts parts, TransactionParts::Of(transaction, id));
  return parts.Call([&](const ActiveCall& call) -> absl::StatusOr<std::vector<PackDeltas>> {
    REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
    const wal::Lsn at = parts.changes->snapshot_lsn;
    std::vector<PackDeltas> packs;
    absl::Status failure;
    for (const RepositoryId& each : parts.state->ChainOf(id, at, &failure)) {
      REPOTXN_ASSIGN_OR_RETURN(const auto live, parts.state->StateOf(each, at));
      REPOTXN_ASSIGN_OR_RETURN(const auto names,
                               ListPacksFrom(*parts.state, *live, wal::Lsn::Max()));
      for (const std::string& name : names) packs.push_back(DeltasOf(*parts.state, *live, name));
    }
    REPOTXN_RETURN_IF_ERROR(failure);
    return packs;
  });
}

}  // namespace repotxn::txn
