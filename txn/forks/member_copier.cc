#include "txn/forks/member_copier.h"

#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "objects/read/pack_links.h"
#include "objects/read/pack_set.h"
#include "objects/repack/borrowed_objects.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/forks/borrowers_objects.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/visible_objects.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {

absl::Status AddThoseIn(const objects::ObjectSet& set, absl::Span<const ObjectId> ids,
                        std::set<ObjectId>* held) {
  for (const ObjectId& oid : ids) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_held, set.Holds(oid));
    if (is_held) held->insert(oid);
  }
  return absl::OkStatus();
}

absl::StatusOr<MemberCopier> MemberCopier::Open(ActiveTransaction& txn,
                                                const StagedRepository* member) {
  REPOTXN_DCHECK(member->live != nullptr && txn.Find(member->id) == member);
  REPOTXN_RETURN_IF_ERROR(PackAllPendingObjects(txn));
  MemberCopier copier(txn, member);
  REPOTXN_ASSIGN_OR_RETURN(copier.borrowers_,
                           LinkGraph(txn).Borrowers(member->id, LinkGraph::Deleted::kInclude));
  REPOTXN_DCHECK(!copier.borrowers_.contains(member->id));
  copier.users_ = copier.borrowers_;
  copier.users_.insert(member->id);
  REPOTXN_ASSIGN_OR_RETURN(copier.boundary_, FindCopyBoundary(txn, *member));
  return copier;
}

absl::Status MemberCopier::AddLinksOfPacks(const StagedRepository& user,
                                           const StagedObjects& staging,
                                           const objects::ObjectSet& offered,
                                           std::set<ObjectId>* named) {
  REPOTXN_ASSIGN_OR_RETURN(CutParents behind, CutParents::Read(txn_, user.id, user.format()));
  const auto add = [&](const ObjectId& oid, objects::ObjectType type,
                       absl::Span<const ObjectId> links) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
    return AddThoseIn(offered, behind.HoldBack(oid, type, links), named);
  };
  storage::FileSystem& fs = txn_.fs();
  REPOTXN_RETURN_IF_ERROR(staging.WritePack());
  const storage::StorePath packs = staging.directory() / objects::kPackDirectory;
  // A directory of taken packs or spare objects has no pack of its own name.
  std::vector<std::string> names = {staging.pack_name()};
  if (!staging.has_pack()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto listed, objects::ListPackSet(fs, packs.Parent()));
    names = listed->Names();
  }
  for (const std::string& name : names) {
    REPOTXN_RETURN_IF_ERROR(
        objects::VisitPackLinks(fs, packs, name, user.format(), objects::ShallowCommits(), add));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto parents, behind.Needed(txn_));
  return AddThoseIn(offered, std::vector(parents.begin(), parents.end()), named);
}

absl::StatusOr<std::set<ObjectId>> MemberCopier::NamedBy(const StagedRepository& user,
                                                         const objects::ObjectSet& offered) {
  REPOTXN_DCHECK(user.pending_objects == nullptr);
  std::set<ObjectId> named;
  if (REPOTXN_PLANT("check.unlink_staged_uses")) return named;
  if (REPOTXN_PLANT("check.unlink_lookups"))
    REPOTXN_RETURN_IF_ERROR(AddThoseIn(offered, user.found_objects, &named));
  REPOTXN_RETURN_IF_ERROR(AddThoseIn(offered, user.refs.NewObjects(), &named));
  REPOTXN_RETURN_IF_ERROR(AddThoseIn(offered, user.needed_objects, &named));
  for (const StagedObjects* staging : user.stagings())
    REPOTXN_RETURN_IF_ERROR(AddLinksOfPacks(user, *staging, offered, &named));
  // The repositories from which it took these packs may no longer be among the users.
  if (user.pooled_packs != nullptr)
    REPOTXN_RETURN_IF_ERROR(AddLinksOfPacks(user, *user.pooled_packs, offered, &named));
  return named;
}

absl::StatusOr<std::set<ObjectId>> MemberCopier::StagedUses(const objects::ObjectSet& offered) {
  std::set<ObjectId> uses;
  for (const RepositoryId& user : users_) {
    const StagedRepository* const staged = txn_.Find(user);
    if (staged == nullptr) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::set<ObjectId> named, NamedBy(*staged, offered));
    std::vector<ObjectId> needed(named.begin(), named.end());
    REPOTXN_RETURN_IF_ERROR(DropObjectsOfBorrowers(txn_, borrowers_, user, &needed));
    uses.insert(needed.begin(), needed.end());
  }
  return uses;
}

absl::StatusOr<std::set<ObjectId>> MemberCopier::Lookups(const objects::ObjectSet& offered) {
  std::set<ObjectId> found;
  for (const RepositoryId& user : users_) {
    const StagedRepository* const staged = txn_.Find(user);
    if (staged == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(AddThoseIn(offered, staged->found_objects, &found));
    // What an earlier unlink has set aside must stay whole, and may rely on this link.
    if (staged->unlink.spares != nullptr)
      REPOTXN_RETURN_IF_ERROR(AddLinksOfPacks(*staged, *staged->unlink.spares, offered, &found));
  }
  return found;
}

absl::StatusOr<std::vector<RepositoryId>> MemberCopier::KeptChain(const RepositoryId& dropped) {
  REPOTXN_ASSIGN_OR_RETURN(const auto committed_chain, txn_.ChainAtSnapshot(member_.id));
  LinkGraph graph(txn_);
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> pools, graph.Pools(member_.id));
  std::vector<RepositoryId> kept = {member_.id};
  for (const RepositoryId& other : pools) {
    if (other == dropped) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, graph.Chain(other));
    for (const RepositoryId& id : chain) {
      // A pool whose link is only staged can still prune without regard to this member.
      if (absl::c_linear_search(committed_chain, id) && !absl::c_linear_search(kept, id))
        kept.push_back(id);
    }
  }
  return kept;
}

absl::StatusOr<std::shared_ptr<StagedObjects>> MemberCopier::MakeDirectory() {
  std::string shallow;
  for (const ObjectId& cut : boundary_.cuts) absl::StrAppend(&shallow, cut.ToHex(), "\n");
  REPOTXN_ASSIGN_OR_RETURN(auto staged, txn_.StageObjects(member_.live, member_.format(),
                                                          {.shallow = std::move(shallow)}));
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn_).Chain(member_.id));
  REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(txn_, chain));
  const storage::StorePath own = staged->directory() / "objects";
  REPOTXN_RETURN_IF_ERROR(storage::WriteFile(txn_.fs(), own / "info/alternates",
                                             objects::FormatAlternates(own, directories)));
  return staged;
}

objects::ObjectPackingOptions MemberCopier::Options() const {
  auto options = PackingOptions(txn_.committed(), member_.format(), txn_.limit());
  // A pack that an earlier call has given to the pool is no longer the member's own.
  options.list_packs = WithoutStagedRemovals(options.list_packs, txn_.changes());
  return options;
}

absl::StatusOr<objects::PackedObjects> MemberCopier::PackReached(
    const StagedObjects& into, const std::set<ObjectId>& tips, std::vector<storage::StorePath> kept,
    const objects::ObjectPackingOptions& options) const {
  REPOTXN_DCHECK(!into.has_pack());
  storage::FileSystem& fs = txn_.fs();
  REPOTXN_ASSIGN_OR_RETURN(const auto stored,
                           objects::ObjectSet::Open(fs, kept, options.format, options.list_packs));
  // The empty directory stands in for the member's, whose own objects need no second reading.
  const objects::BorrowedObjects request{
      into.directory(), into.directory() / "objects", {tips.begin(), tips.end()}, std::move(kept)};
  std::set<ObjectId> held;
  REPOTXN_RETURN_IF_ERROR(AddThoseIn(*stored, request.tips, &held));
  return held == tips ? objects::PackedObjects()
                      : objects::PackBorrowedObjects(fs, request, options);
}

}  // namespace repotxn::txn
