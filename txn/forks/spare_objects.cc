#include "txn/forks/spare_objects.h"

#include <memory>
#include <set>
#include <utility>

#include "objects/read/object_set.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/forks/member_copier.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

absl::StatusOr<std::unique_ptr<objects::ObjectSet>> OpenSpares(storage::FileSystem& fs,
                                                               const StagedRepository& member) {
  REPOTXN_DCHECK(member.has_operation<wal::UnlinkAlternate>());
  return objects::ObjectSet::Open(fs, {member.unlink.spares->directory() / "objects"},
                                  member.format());
}

absl::Status StageUsedSparesOf(ActiveTransaction& txn, StagedRepository* member) {
  REPOTXN_ASSIGN_OR_RETURN(MemberCopier copier, MemberCopier::Open(txn, member));
  REPOTXN_ASSIGN_OR_RETURN(const auto spares, OpenSpares(txn.fs(), *member));
  REPOTXN_ASSIGN_OR_RETURN(const std::set<ObjectId> used, copier.StagedUses(*spares));
  if (used.empty()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(txn, {member->id}));
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, copier.KeptChain(RepositoryId()));
  REPOTXN_ASSIGN_OR_RETURN(auto kept, LastingDirectories(txn, chain));
  REPOTXN_ASSIGN_OR_RETURN(auto staged, copier.MakeDirectory());
  REPOTXN_ASSIGN_OR_RETURN(const auto packed,
                           copier.PackReached(*staged, used, std::move(kept), copier.Options()));
  return StagePacked(packed, std::move(staged), PackOrigin::kUnknown, member);
}

}  // namespace

absl::Status StageUsedSpares(ActiveTransaction& txn) {
  for (auto& [id, member] : txn.changes().repositories) {
    if (member.unlink.spares == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(ConflictOr(txn, id, StageUsedSparesOf(txn, &member)));
  }
  return absl::OkStatus();
}

absl::Status SettleSpares(ActiveTransaction& txn) {
  REPOTXN_RETURN_IF_ERROR(StageUsedSpares(txn));
  for (auto& [id, member] : txn.changes().repositories) {
    if (member.unlink.spares == nullptr) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto spares, OpenSpares(txn.fs(), member));
    REPOTXN_ASSIGN_OR_RETURN(const auto borrowers,
                             LinkGraph(txn).Borrowers(id, LinkGraph::Deleted::kInclude));
    for (auto& [user, staged] : txn.changes().repositories) {
      if (user != id && !borrowers.contains(user)) continue;
      std::set<ObjectId> dropped;
      REPOTXN_RETURN_IF_ERROR(AddThoseIn(*spares, staged.found_objects, &dropped));
      std::erase_if(staged.found_objects,
                    [&](const ObjectId& oid) { return dropped.contains(oid); });
    }
    member.unlink.spares = nullptr;
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
