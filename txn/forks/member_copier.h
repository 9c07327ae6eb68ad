// Copies borrowed objects into a repository, for itself and for those that borrow through it. An
// unlink uses it, and so does the commit for the objects that an unlink has set aside.
//
// Private to txn/. One object serves one call of a transaction, which must outlive it. The methods
// declare the links that they read. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_MEMBER_COPIER_H_
#define REPOTXN_TXN_FORKS_MEMBER_COPIER_H_

#include <memory>
#include <set>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/read/object_set.h"
#include "objects/repack/object_packing.h"
#include "txn/forks/copy_boundary.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Adds those of `ids` that `set` holds to `*held`.
absl::Status AddThoseIn(const objects::ObjectSet& set, absl::Span<const ObjectId> ids,
                        std::set<ObjectId>* held);

class MemberCopier {
 public:
  // Packs the objects that the transaction has written, since they may name borrowed ones. The
  // member must exist at the snapshot. With a bucket the snapshot may advance.
  static absl::StatusOr<MemberCopier> Open(ActiveTransaction& txn, const StagedRepository* member);

  // The borrowers at any distance, deleted ones included. They lose a pool when the member does.
  const std::set<RepositoryId>& borrowers() const { return borrowers_; }
  // Those and the member.
  const std::set<RepositoryId>& users() const { return users_; }
  const CopyBoundary& boundary() const { return boundary_; }

  // The objects of `offered` that the staged refs and packs of the users name, or that they must
  // keep. It leaves out what the borrowers have among themselves.
  absl::StatusOr<std::set<ObjectId>> StagedUses(const objects::ObjectSet& offered);
  // The objects of `offered` that the users have looked up, or that their spare objects name.
  absl::StatusOr<std::set<ObjectId>> Lookups(const objects::ObjectSet& offered);

  // The repositories whose objects need no copy: the member, and what it goes on borrowing from
  // without its link to `dropped`, which may be empty.
  absl::StatusOr<std::vector<RepositoryId>> KeptChain(const RepositoryId& dropped);

  // A directory in which Git reads all that the member sees, including staged packs and pools that
  // no alternates file names yet. Its walks end at the boundary.
  absl::StatusOr<std::shared_ptr<StagedObjects>> MakeDirectory();
  // Options that hide the packs which the transaction has removed so far.
  objects::ObjectPackingOptions Options() const;
  // Packs what `tips` reach outside the directories `kept`. `into` comes from MakeDirectory(). It
  // reads nothing at the snapshot, so it can be a long step.
  absl::StatusOr<objects::PackedObjects> PackReached(
      const StagedObjects& into, const std::set<ObjectId>& tips,
      std::vector<storage::StorePath> kept, const objects::ObjectPackingOptions& options) const;

 private:
  MemberCopier(ActiveTransaction& txn, const StagedRepository* member)
      : txn_(txn), member_(*member) {}

  absl::StatusOr<std::set<ObjectId>> NamedBy(const StagedRepository& user,
                                             const objects::ObjectSet& offered);
  // Adds the objects of `offered` that the packs in the directory of `staging` name.
  absl::Status AddLinksOfPacks(const StagedRepository& user, const StagedObjects& staging,
                               const objects::ObjectSet& offered, std::set<ObjectId>* named);

  ActiveTransaction& txn_;
  const StagedRepository& member_;
  std::set<RepositoryId> borrowers_, users_;
  CopyBoundary boundary_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_MEMBER_COPIER_H_
