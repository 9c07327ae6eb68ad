// Gives a repository the packs of others as hard links. Private to txn/. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_LINKED_OBJECTS_H_
#define REPOTXN_TXN_FORKS_LINKED_OBJECTS_H_

#include <cstdint>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

struct UsedObjects {
  absl::flat_hash_set<ObjectId> needed;
  // What those lead to in the repositories that stay within reach, without going back in history.
  // A pushed pack has copies of some, as the bases of its deltas.
  absl::flat_hash_set<ObjectId> adjacent;
};

struct LinkedObjects {
  // The repositories whose objects are wanted, each before those that it borrows from. Objects that
  // were committed after the snapshot may come along.
  std::vector<RepositoryId> from;
  // A pack is left out if these repositories hold all of its objects.
  std::vector<RepositoryId> except = {};
  // Whether the objects that the transaction has staged for `from` are wanted too.
  bool with_staged = false;
  // Whether the snapshot may advance meanwhile (txn/staging/long_step.h).
  bool is_long_step = false;
  // If set, only the needed objects are wanted. They are copied out of a pack that also has objects
  // which are neither needed nor adjacent.
  const UsedObjects* only = nullptr;
  // With `only`: a repository that borrows from all of `from`, in whose name Git makes that copy.
  std::shared_ptr<RepositoryState> borrower = nullptr;
};

// Stages the packs for `to`, and one more with the loose objects. Reads each pack once, and refuses
// a damaged one with kDataLoss. After an error the caller must restore `*to`.
absl::Status StageLinkedObjects(ActiveTransaction& txn, const LinkedObjects& request,
                                StagedRepository* to);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_LINKED_OBJECTS_H_
