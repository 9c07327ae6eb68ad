#include "txn/object_loan.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "objects/read/object_links.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/calls/object_calls.h"
#include "txn/git_operations.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

// Adds to `batch` what `open` and the `pending` objects reach and `target` lacks. Any other object
// of `target` has all that it names.
absl::Status CopyLackingObjects(ObjectView& source, ObjectView& target,
                                const objects::PendingObjects* pending, std::vector<ObjectId> open,
                                objects::ObjectBatch* batch) {
  const auto follow = [&](const objects::ObjectContent& object) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(
        const std::vector<ObjectId> links,
        objects::ParseObjectLinks(object.type, object.content, target.format()));
    open.append_range(links);
    return absl::OkStatus();
  };
  if (pending != nullptr) {
    for (const auto& [oid, object] : pending->all()) REPOTXN_RETURN_IF_ERROR(follow(object));
  }
  for (absl::flat_hash_set<ObjectId> seen; !open.empty();) {
    const ObjectId oid = open.back();
    open.pop_back();
    if (!seen.insert(oid).second || (pending != nullptr && pending->Find(oid) != nullptr)) continue;
    // Git reads the empty tree without a stored copy, but fsck reports it as missing.
    if (oid != objects::EmptyTree(target.format())) {
      absl::Status present = target.Require(oid).status();
      if (present.ok()) continue;
      if (!absl::IsNotFound(present)) return present;
    }
    REPOTXN_ASSIGN_OR_RETURN(const objects::ObjectContent object,
                             objects::MustExist(source.Read(oid)));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId added,
                             batch->AddUnchecked(object.type, object.content));
    if (added != oid) return absl::DataLossError("object " + oid.ToHex() + " is damaged");
    REPOTXN_RETURN_IF_ERROR(follow(object));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ObjectLoan::Begin() {
  REPOTXN_DCHECK(borrower_ == nullptr);
  if (borrower_id_ == lender_id_) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(objects_, StoredObjects::Of(transaction_, borrower_id_));
  ActiveTransaction& txn = ActiveTransaction::Of(transaction_);
  return txn.ReadRepository(borrower_id_, [&](StagedRepository* borrower) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const StagedRepository* const lender, txn.Touch(lender_id_));
    if (borrower->format() != lender->format())
      return absl::FailedPreconditionError("the repositories have different object formats");
    // This tells whether the lender is damaged, which reads through the borrower would not.
    REPOTXN_RETURN_IF_ERROR(ObjectsOf(txn, *lender).status());
    // A list of pools without an operation is seen by reads, and never reaches the log. The lender
    // comes first, so that its open packs and its commit-graph are used.
    REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> pools, LinkGraph(txn).Pools(borrower_id_));
    if (std::ranges::contains(pools, lender_id_)) return absl::OkStatus();
    // Settle() hides the pending objects for a while, and a lender that is a fork may need these.
    REPOTXN_RETURN_IF_ERROR(PackPendingObjects(txn, borrower));
    pools.insert(pools.begin(), lender_id_);
    borrower_ = borrower;
    alternates_ = std::exchange(borrower->alternates, std::move(pools));
    found_objects_ = borrower->found_objects.size();
    needed_objects_ = borrower->needed_objects.size();
    objects_->ForgetPools();
    return CheckShallowLink(txn, borrower, lender_id_);
  });
}

void ObjectLoan::End() {
  if (borrower_ == nullptr) return;
  borrower_->alternates = std::move(alternates_);
  // The commit would look for these in the borrower alone.
  borrower_->found_objects.resize(found_objects_);
  borrower_->needed_objects.resize(needed_objects_);
  objects_->ForgetPools();
  borrower_ = nullptr;
}

absl::Status ObjectLoan::Settle(const ObjectId& tip, const ObjectId& lent) {
  StagedRepository* const borrower = borrower_;
  if (borrower == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const bool keeps_history, objects_->IsAncestor(lent, tip));
  End();
  if (keeps_history) {
    // A copy would pack the pending objects, which do not have all that they name yet.
    auto pending = std::exchange(borrower->pending_objects, nullptr);
    const absl::Status copied =
        CopyCommits(transaction_, lender_id_, borrower_id_, {lent}).status();
    borrower->pending_objects = std::move(pending);
    REPOTXN_RETURN_IF_ERROR(copied);
  }
  ActiveTransaction& txn = ActiveTransaction::Of(transaction_);
  const auto copy_rest = [&](ObjectView& source) {
    return WithView(txn, borrower_id_, [&](ObjectView& target) -> absl::StatusOr<bool> {
      objects::ObjectBatch batch(&target);
      REPOTXN_RETURN_IF_ERROR(
          CopyLackingObjects(source, target, borrower->pending_objects.get(), {tip}, &batch));
      StageBatch(txn, borrower_id_, std::move(batch));
      return true;
    });
  };
  return WithView(txn, lender_id_, copy_rest).status();
}

}  // namespace repotxn::txn
