// Compares the inventories of a store with what its repositories hold.
#ifndef REPOTXN_FUZZ_SCENARIO_INVENTORY_CHECK_H_
#define REPOTXN_FUZZ_SCENARIO_INVENTORY_CHECK_H_

#include "absl/status/status.h"
#include "fuzz/scenario/history.h"
#include "txn/store.h"

namespace repotxn::scenario {

// `rows` are those of ReadThroughApi(), which the checker compares with the model.
absl::Status CheckInventoryCounts(txn::Store& store, const Rows& rows);

// Store::AcceptDamage() of an intact repository. kDataLoss if it reports a difference or changes
// the inventory; otherwise the errors of that call.
absl::Status AcceptIntact(txn::Store& store, const RepositoryId& id,
                          const txn::RepositoryPath& path, txn::Accepted what);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_INVENTORY_CHECK_H_
