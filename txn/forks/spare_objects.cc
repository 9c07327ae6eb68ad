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

absl::Status StageUsedSparesOf(CommittedState& committed, TransactionValidator& validator,
                               ObjectStager& stager, StagedChanges* changes,
                               StagedRepository* member) {
  REPOTXN_ASSIGN_OR_RETURN(MemberCopier copier,
                           MemberCopier::Open(&committed, &validator, &stager, changes, member));
  REPOTXN_ASSIGN_OR_RETURN(const auto spares, OpenSpares(*committed.file_system(), *member));
  REPOTXN_ASSIGN_OR_RETURN(const std::set<ObjectId> used, copier.StagedUses(*spares));
  if (used.empty()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(HoldPacksOf(committed, *changes, {member->id}));
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, copier.KeptChain(RepositoryId()));
  REPOTXN_ASSIGN_OR_RETURN(auto kept, LastingDirectories(*changes, chain));
  REPOTXN_ASSIGN_OR_RETURN(auto staged, copier.MakeDirectory());
  REPOTXN_ASSIGN_OR_RETURN(const auto packed,
                           copier.PackReached(*staged, used, std::move(kept), copier.Options()));
  return StagePacked(packed, std::move(staged), PackOrigin::kUnknown, member);
}

}  // namespace

absl::Status StageUsedSpares(CommittedState& committed, TransactionValidator& validator,
                             ObjectStager& stager, StagedChanges* changes) {
  for (auto& [id, member] : changes->repositories) {
    if (member.unlink.spares == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(
        ConflictOr(committed, validator, changes, id,
                   StageUsedSparesOf(committed, validator, stager, changes, &member)));
  }
  return absl::OkStatus();
}

absl::Status SettleSpares(CommittedState& committed, TransactionValidator& validator,
                          ObjectStager& stager, StagedChanges* changes) {
  REPOTXN_RETURN_IF_ERROR(StageUsedSpares(committed, validator, stager, changes));
  for (auto& [id, member] : changes->repositories) {
    if (member.unlink.spares == nullptr) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto spares, OpenSpares(*committed.file_system(), member));
    REPOTXN_ASSIGN_OR_RETURN(
        const auto borrowers,
        LinkGraph(committed, changes).Borrowers(id, LinkGraph::Deleted::kInclude));
    for (auto& [user, staged] : changes->repositories) {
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
