#include "txn/calls/unlink_objects.h"

#include <iterator>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "objects/read/object_set.h"
#include "objects/repack/borrowed_objects.h"
#include "objects/repack/unused_copies.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/forks/borrower_needs.h"
#include "txn/forks/member_copier.h"
#include "txn/forks/network_staging.h"
#include "txn/history/history_roots.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// The work on objects for one call of UnlinkAlternate(). Only the last step stages anything.
class Unlink {
 public:
  Unlink(ActiveTransaction& txn, MemberCopier* copier, StagedRepository* member,
         const RepositoryId& pool)
      : txn_(txn), copier_(*copier), member_(*member), pool_(pool) {}

  absl::Status Run() {
    // The links of a repository change at most once, so no earlier unlink has left anything.
    REPOTXN_DCHECK(!member_.alternates && member_.unlink.left_packs.empty());
    REPOTXN_DCHECK(member_.unlink.copy == nullptr && member_.unlink.spares == nullptr);
    REPOTXN_ASSIGN_OR_RETURN(lost_, ListChainOf(pool_));
    REPOTXN_RETURN_IF_ERROR(CollectRoots());
    REPOTXN_RETURN_IF_ERROR(PrepareCopy());
    // This needs the roots, and adds to them.
    REPOTXN_RETURN_IF_ERROR(ChooseCopiesToLeave());
    REPOTXN_RETURN_IF_ERROR(Copy());
    REPOTXN_RETURN_IF_ERROR(SetLookupsAside());
    return Stage();
  }

 private:
  absl::StatusOr<std::unique_ptr<objects::ObjectSet>> ListChainOf(const RepositoryId& pool) {
    REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn_).Chain(pool));
    REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(txn_, chain));
    return objects::ObjectSet::Open(fs_, directories, member_.format(), PacksAtSnapshot(txn_));
  }

  // Finds the objects from which the copy starts, besides those that the member's committed
  // objects name.
  absl::Status CollectRoots() {
    // A ref or a pack that is committed after the snapshot may name more.
    for (const RepositoryId& user : copier_.users()) {
      if (!REPOTXN_PLANT("check.unlink_concurrent_uses")) AddReadsOfUses(user, &txn_.reads());
    }
    REPOTXN_ASSIGN_OR_RETURN(found_, copier_.Lookups(*lost_));
    REPOTXN_ASSIGN_OR_RETURN(const std::set<ObjectId> staged, copier_.StagedUses(*lost_));
    REPOTXN_ASSIGN_OR_RETURN(request_.tips, AllTips(member_.live.get(), txn_.snapshot_lsn()));
    absl::c_copy(staged, std::back_inserter(request_.tips));
    REPOTXN_RETURN_IF_ERROR(AddParentsThatTheWalkMisses());
    std::map<RepositoryId, WatchedUser> unused;
    const BorrowerScan scan{.keepers = copier_.borrowers(),
                            .skips_staged_removals = true,
                            .stops_at_shallow_commits = true};
    return CollectNeedsOfBorrowers(txn_, copier_.borrowers(), *lost_, scan, &unused,
                                   &request_.tips);
  }

  // The walk passes a shallow commit whose parents a borrower needs, but only if it meets the
  // commit. One in another pool stays visible even if nothing leads to it.
  absl::Status AddParentsThatTheWalkMisses() {
    const CopyBoundary& boundary = copier_.boundary();
    std::set<ObjectId> parents;
    REPOTXN_RETURN_IF_ERROR(AddThoseIn(*lost_, boundary.roots, &parents));
    REPOTXN_ASSIGN_OR_RETURN(const auto pools, LinkGraph(txn_).Pools(member_.id));
    for (const RepositoryId& other : pools) {
      if (other == pool_ || boundary.crossings.empty()) continue;
      REPOTXN_ASSIGN_OR_RETURN(const auto theirs, ListChainOf(other));
      for (const auto& [commit, behind] : boundary.crossings) {
        REPOTXN_ASSIGN_OR_RETURN(const bool stays, theirs->Holds(commit));
        if (stays) REPOTXN_RETURN_IF_ERROR(AddThoseIn(*lost_, behind, &parents));
      }
    }
    absl::c_copy(parents, std::back_inserter(request_.tips));
    return absl::OkStatus();
  }

  absl::Status PrepareCopy() {
    REPOTXN_ASSIGN_OR_RETURN(kept_, copier_.KeptChain(pool_));
    REPOTXN_DCHECK(kept_.front() == member_.id);
    REPOTXN_ASSIGN_OR_RETURN(request_.kept, LastingDirectories(txn_, kept_));
    request_.objects = member_.live->directory() / "objects";
    REPOTXN_ASSIGN_OR_RETURN(copy_, copier_.MakeDirectory());
    request_.snapshot = copy_->directory();
    // The copy keeps the stored deltas. Without a record, only a full repack searches it.
    const auto lent = DeltasOfChain(txn_.committed(), pool_, txn_.snapshot_lsn());
    if (lent.ok() && NeedSearchWhenCopied(*lent)) origin_ = PackOrigin::kJoined;
    return absl::OkStatus();
  }

  absl::StatusOr<bool> MayLeaveCopies() {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_network, IsPoolOfNetwork(txn_, pool_));
    // A transaction rewrites the packs of a repository only once.
    if (!is_network || member_.removes_packs()) return false;
    // A walk of a cut history does not meet all that is in use. The member also holds the parents
    // of the commits that another of its pools lists, whether or not it reaches them.
    REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn_).Chain(member_.id));
    for (const RepositoryId& id : chain) {
      const auto cut = ReadContentOrEmpty(txn_, id, "shallow");
      if (!absl::IsDataLoss(cut.status())) REPOTXN_RETURN_IF_ERROR(cut.status());
      if (!cut.ok() || !cut->empty()) return false;
    }
    return !member_.files.contains("shallow");
  }

  // Finds the packs with objects that a member must not take out of its network.
  absl::Status ChooseCopiesToLeave() {
    REPOTXN_ASSIGN_OR_RETURN(const bool may_leave, MayLeaveCopies());
    if (!may_leave) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(auto packs, txn_.packs().NamesAt(member_.id, txn_.snapshot_lsn()));
    // A pack that the transaction adds again stays.
    for (const StagedObjects* staging : member_.stagings()) std::erase(packs, staging->pack_name());
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> remembered,
                             HistoryRoots(history_, copier_.users(), history_.ObjectsKeptSince()));
    if (REPOTXN_PLANT("txn.unlink_lists_pool_twice")) {
      REPOTXN_ASSIGN_OR_RETURN(lost_, ListChainOf(pool_));
    }
    // The pool of a network borrows from nobody, so `lost_` has just its objects.
    const auto options = PackingOptions(txn_.committed(), member_.format(), txn_.limit());
    REPOTXN_ASSIGN_OR_RETURN(left_, txn_.RunLongStep([&] {
      return objects::FindUnusedCopies(fs_, request_, packs, *lost_, remembered, options);
    }));
    // The packs that are left behind count as the pool's, so whatever is needed of them is copied.
    absl::c_copy(left_.others, std::back_inserter(request_.tips));
    // The remaining pools do not know that the member gives those objects up. A concurrent prune or
    // a later unlink there would take them away, so the copy must not rely on these pools.
    if (kept_.size() > 1 && !REPOTXN_PLANT("check.unlink_other_pools")) {
      request_.never_borrowed.insert(left_.others.begin(), left_.others.end());
      request_.never_borrowed.insert(left_.copies.begin(), left_.copies.end());
    }
    return absl::OkStatus();
  }

  objects::ObjectPackingOptions OptionsWithoutLeftPacks() const {
    objects::ObjectPackingOptions options = copier_.Options();
    options.list_packs = objects::Hiding(options.list_packs, [this](const auto& pack) {
      return pack.file.IsWithin(request_.objects) && left_.packs.contains(pack.name);
    });
    return options;
  }

  absl::Status Copy() {
    const objects::ObjectPackingOptions options = OptionsWithoutLeftPacks();
    const auto copy = [&] { return objects::PackBorrowedObjects(fs_, request_, options); };
    REPOTXN_ASSIGN_OR_RETURN(packed_, txn_.RunLongStep(copy));
    REPOTXN_DCHECK(packed_.pack_name.empty() == (packed_.objects == 0));
    return absl::OkStatus();
  }

  // Objects that were only looked up stay readable until the commit, in a pack of their own.
  absl::Status SetLookupsAside() {
    if (found_.empty()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(auto spares, copier_.MakeDirectory());
    std::vector<storage::StorePath> kept = request_.kept;
    kept.push_back(copy_->directory() / "objects");
    const objects::ObjectPackingOptions options = OptionsWithoutLeftPacks();
    const auto set_aside = [&] { return copier_.PackReached(*spares, found_, kept, options); };
    REPOTXN_ASSIGN_OR_RETURN(const auto packed, txn_.RunLongStep(set_aside));
    if (!packed.pack_name.empty()) spares_ = std::move(spares);
    return absl::OkStatus();
  }

  absl::Status Stage() {
    std::vector<std::string> removed(left_.packs.begin(), left_.packs.end());
    // Packs are named by their content, so the copy may equal one of them.
    std::erase(removed, packed_.pack_name);
    REPOTXN_DCHECK(removed.empty() || !member_.removes_packs());
    absl::Cleanup undo = [this, before = member_.operations] { member_.operations = before; };
    REPOTXN_RETURN_IF_ERROR(LeavePacksToPool(txn_, removed, &member_));
    const auto seal = [this] { return StagePacked(packed_, copy_, origin_, &member_); };
    REPOTXN_RETURN_IF_ERROR(txn_.RunLongStep(seal));
    std::move(undo).Cancel();
    if (packed_.pack_name.empty()) copy_ = nullptr;
    REPOTXN_DCHECK(copy_ == nullptr || member_.more_objects.back() == copy_);
    member_.unlink = {std::move(removed), std::move(copy_), std::move(spares_)};
    return absl::OkStatus();
  }

  ActiveTransaction& txn_;
  MemberCopier& copier_;
  StagedRepository& member_;
  const RepositoryId pool_;
  const HistoryTable& history_ = *txn_.applier().history();
  storage::FileSystem& fs_ = txn_.fs();

  // The objects of the pool's chain. Other members add to it at any time, so all steps must go by
  // this one listing. An object that came later would count as the pool's, although nobody has
  // asked whether a borrower uses it.
  std::unique_ptr<objects::ObjectSet> lost_;
  std::set<ObjectId> found_;        // Those of them that the transaction has looked up.
  std::vector<RepositoryId> kept_;  // See MemberCopier::KeptChain().
  objects::BorrowedObjects request_;
  objects::UnusedCopies left_;
  PackOrigin origin_ = PackOrigin::kUnknown;
  objects::PackedObjects packed_;
  std::shared_ptr<StagedObjects> copy_, spares_;
};

}  // namespace

absl::Status StageBorrowedObjects(ActiveTransaction& txn, StagedRepository* member,
                                  const RepositoryId& pool) {
  REPOTXN_ASSIGN_OR_RETURN(MemberCopier copier, MemberCopier::Open(txn, member));
  return Unlink(txn, &copier, member, pool).Run();
}

}  // namespace repotxn::txn
