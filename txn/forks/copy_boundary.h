// Tells where a copy of borrowed history ends. A repository must not get what lies behind its
// shallow commits, because it would then serve that. Only a borrower that does not list such a
// commit can need it.
//
// Private to txn/. The functions declare what they read. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_COPY_BOUNDARY_H_
#define REPOTXN_TXN_FORKS_COPY_BOUNDARY_H_

#include <map>
#include <set>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/object_type.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/shallow_rules.h"

namespace repotxn::txn {

// The shallow commits of one repository, for a scan of its objects.
class CutParents {
 public:
  // It has no cuts.
  CutParents() = default;
  static absl::StatusOr<CutParents> Read(ActiveTransaction& txn, const RepositoryId& id,
                                         ObjectFormat format);

  const Boundary& cuts() const { return cuts_; }
  // Returns the `links` of an object that count in any case. The parents of a shallow commit are
  // held back for Needed().
  absl::Span<const ObjectId> HoldBack(const ObjectId& oid, objects::ObjectType type,
                                      absl::Span<const ObjectId> links);
  void HoldBack(const ObjectId& commit, absl::Span<const ObjectId> parents);
  // Those that a borrower of the repository needs, because it neither lists their commit nor has
  // them itself. With a bucket the snapshot may advance.
  absl::StatusOr<std::set<ObjectId>> Needed(ActiveTransaction& txn) const;

 private:
  RepositoryId id_;
  ObjectFormat format_ = ObjectFormat::kSha1;
  Boundary cuts_;
  std::map<ObjectId, std::vector<ObjectId>> parents_;
};

// Each commit that the repository lists is among the cuts or the crossings.
struct CopyBoundary {
  // A walk ends at these.
  Boundary cuts;
  // It passes these, each with its parents, because borrowers need all of them.
  std::map<ObjectId, std::vector<ObjectId>> crossings;
  // Where borrowers need only some parents of a merge, the commit is a cut and those are here.
  std::vector<ObjectId> roots;
};

// For the repository that receives the copy. With a bucket the snapshot may advance.
absl::StatusOr<CopyBoundary> FindCopyBoundary(ActiveTransaction& txn,
                                              const StagedRepository& repository);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_COPY_BOUNDARY_H_
