// Tells where a copy of borrowed history ends. A repository must not get what lies behind its
// shallow commits, because it would then serve that. Only a borrower that does not list such a
// commit can need it.
//
// Private to txn/. The functions declare what they read. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_COPY_BOUNDARY_H_
#define REPOTXN_TXN_FORKS_COPY_BOUNDARY_H_

#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/object_type.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/transaction_validator.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Each commit that the repository lists is in one of the two fields.
struct CopyBoundary {
  struct Crossing {
    ObjectId commit;
    // Those that a borrower reads through the repository. Never empty.
    std::vector<ObjectId> parents;
    // Whether the repository sees every parent of the commit, so that Git can walk past it.
    bool is_whole = true;
  };

  Boundary cuts;
  std::vector<Crossing> crossings;
};

// For the repository that receives the copy. With a bucket the snapshot may advance.
absl::StatusOr<CopyBoundary> FindCopyBoundary(CommittedState& committed,
                                              TransactionValidator& validator,
                                              StagedChanges* changes,
                                              const StagedRepository& repository);

// The commits that `id` and all its borrowers list. Unlike the above, it reads no object.
absl::StatusOr<Boundary> CommonBoundary(CommittedState& committed, StagedChanges* changes,
                                        const RepositoryId& id, ObjectFormat format);

// The `links` of an object, without the parents if it is a commit among `cuts`.
inline absl::Span<const ObjectId> LinksWithin(const Boundary& cuts, const ObjectId& oid,
                                              objects::ObjectType type,
                                              absl::Span<const ObjectId> links) {
  return type == objects::ObjectType::kCommit && cuts.contains(oid) ? links.first(1) : links;
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_COPY_BOUNDARY_H_
