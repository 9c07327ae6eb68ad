// Imports repository streams into a store. The contract is in txn/import.h.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_TRANSFER_STORE_IMPORTS_H_
#define REPOTXN_TXN_TRANSFER_STORE_IMPORTS_H_

#include "absl/status/statusor.h"
#include "txn/calls/transaction_manager.h"
#include "txn/commit/outcome_table.h"
#include "txn/import.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class StoreImports final : public Imports {
 public:
  StoreImports(StoreRoot* root, CommittedState* state, NodeRole* role, OutcomeTable* outcomes,
               TransactionManager* transactions)
      : root_(root), state_(state), role_(role), outcomes_(outcomes), transactions_(transactions) {}

  absl::StatusOr<ImportReport> Import(const RepositoryPath& path, const ByteSource& stream,
                                      const ImportOptions& options) override;

 private:
  class Job;

  StoreRoot* const root_;
  CommittedState* const state_;
  NodeRole* const role_;
  OutcomeTable* const outcomes_;
  TransactionManager* const transactions_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_TRANSFER_STORE_IMPORTS_H_
