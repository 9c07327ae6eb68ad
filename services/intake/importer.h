// Moves existing bare repositories into the store and out again. The contracts are in txn/store.h
// and txn/adoption.h. Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_MAINTENANCE_IMPORTER_H_
#define REPOTXN_TXN_MAINTENANCE_IMPORTER_H_

#include <functional>
#include <vector>

#include "absl/status/statusor.h"
#include "services/housekeeping/ref_packer.h"
#include "txn/adoption.h"
#include "txn/apply/payload_manager.h"
#include "txn/calls/transaction_manager.h"
#include "txn/commit/outcome_table.h"
#include "txn/retention/checkpointer.h"
#include "txn/retention/purger.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

struct AdoptedSoFar;
struct Adoptee;
struct RepositoryTree;
// Repositories that borrow from one another. They are adopted by one transaction, or not at all.
using AdoptionGroup = std::vector<Adoptee*>;

class Importer {
 public:
  Importer(StoreRoot* root, CommittedState* state, NodeRole* role, PayloadManager* payloads,
           OutcomeTable* outcomes, TransactionManager* transactions, Checkpointer* checkpointer,
           Purger* purger, RefPacker* ref_packer)
      : root_(root),
        state_(state),
        role_(role),
        payloads_(payloads),
        outcomes_(outcomes),
        transactions_(transactions),
        checkpointer_(checkpointer),
        purger_(purger),
        ref_packer_(ref_packer) {}

  absl::StatusOr<AdoptionReport> Adopt(absl::string_view source, const RepositoryPath& path,
                                       const AdoptOptions& options);
  absl::StatusOr<std::vector<AdoptionReport>> AdoptTree(absl::string_view root,
                                                        absl::string_view prefix,
                                                        const AdoptOptions& options);
  absl::Status Unadopt(const RepositoryId& id, absl::string_view target);

  // `callback` logs the inventory of a repository that was just adopted. Set it before any call.
  void set_after_adoption(std::function<absl::Status(const RepositoryId&)> callback) {
    after_adoption_ = std::move(callback);
  }

 private:
  // Adopts or refuses each of `adoptees`. An error is one that ends the whole call.
  absl::Status AdoptAll(std::vector<Adoptee>* adoptees, const RepositoryTree& neighbours,
                        const AdoptOptions& options);
  // Finds everything that stands in the way of a group. A dry run and a real one share this step.
  void JudgeGroup(const AdoptionGroup& group, const storage::StorePath& staging,
                  const AdoptedSoFar& so_far, const AdoptOptions& options);
  // Stages the group in a transaction that is never committed.
  absl::Status Rehearse(const AdoptionGroup& group, const AdoptedSoFar& so_far);
  absl::Status CheckPathIsAvailable(const Adoptee& adoptee, const AdoptionGroup& group,
                                    const AdoptedSoFar& so_far);
  absl::Status StageGroup(Transaction& txn, const AdoptionGroup& group);
  CommitResult CommitGroup(const AdoptionGroup& group, const storage::StorePath& staging,
                           const AdoptOptions& options);
  absl::Status ReleaseDeleted(const RepositoryId& id, absl::string_view target);

  StoreRoot* const root_;
  CommittedState* const state_;
  NodeRole* const role_;
  PayloadManager* const payloads_;
  OutcomeTable* const outcomes_;
  TransactionManager* const transactions_;
  Checkpointer* const checkpointer_;
  Purger* const purger_;
  RefPacker* const ref_packer_;
  std::function<absl::Status(const RepositoryId&)> after_adoption_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MAINTENANCE_IMPORTER_H_
