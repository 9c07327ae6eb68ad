// Presents the objects that a transaction has written as if a client had pushed them, so that the
// same checks and hooks can look at both. Not part of the API.
//
// The calls have the errors and the threading rules of Transaction.
#ifndef REPOTXN_TXN_WRITTEN_OBJECTS_H_
#define REPOTXN_TXN_WRITTEN_OBJECTS_H_

#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "objects/object_type.h"
#include "txn/object_staging.h"
#include "txn/transaction.h"

namespace repotxn::txn {

// Whether the transaction creates the repository. It does not create one that it undeletes.
bool IsCreatedBy(Transaction& transaction, const RepositoryId& id);

// Shows `watch` each object that Transaction::Objects() makes from now on, also in the middle of a
// call. An error fails that call. `watch` must not use the transaction.
absl::Status WatchWrittenObjects(
    Transaction& transaction, const RepositoryId& id,
    std::function<absl::Status(const ObjectId&, objects::ObjectType)> watch);

struct WrittenObjects {
  // It is no part of the transaction. Behind its pack is all else that the transaction sees.
  std::shared_ptr<ObjectStaging> staging;
  // The repository's shallow commits.
  std::vector<ObjectId> shallow;
};

// Indexes a copy of all objects that were written to the repository. Also has the errors of
// ObjectStaging::IndexPack().
absl::StatusOr<WrittenObjects> IndexWrittenObjects(Transaction& transaction, const RepositoryId& id,
                                                   const IndexPackOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_WRITTEN_OBJECTS_H_
