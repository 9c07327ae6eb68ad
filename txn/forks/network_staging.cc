#include "txn/forks/network_staging.h"

#include <algorithm>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "locks/derivation.h"
#include "objects/format/git_path.h"
#include "objects/read/alternates.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/forks/copy_boundary.h"
#include "txn/forks/used_objects.h"
#include "txn/read_only.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/derived_staging.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"
#include "txn/state/usability.h"

namespace repotxn::txn {
namespace {

// Whether the transaction may have made the repository use or lend other objects than committed.
bool HasStagedUses(const StagedRepository* repository) {
  return repository != nullptr &&
         (repository->created || repository->alternates || repository->has_new_objects() ||
          !repository->packs.empty() || repository->refs.has_new_objects() ||
          repository->has_seen_objects() || repository->has_operation<wal::SetPath>() ||
          !repository->given_up_objects.empty());
}

// The number of links in the longest chain from `id`.
absl::StatusOr<int> ChainLength(LinkGraph& graph, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, graph.Pools(id));
  int longest = 0;
  for (const RepositoryId& pool : pools) {
    REPOTXN_ASSIGN_OR_RETURN(const int length, ChainLength(graph, pool));
    longest = std::max(longest, length + 1);
  }
  return longest;
}

}  // namespace

absl::StatusOr<bool> IsPoolOfNetwork(const ActiveTransaction& txn, const RepositoryId& id) {
  const StagedRepository* const staged = txn.Find(id);
  if (staged != nullptr && staged->created) return locks::IsNetworkPool(id, staged->created->path);
  REPOTXN_ASSIGN_OR_RETURN(const auto row, txn.RowOf(id));
  return row && locks::IsNetworkPool(id, row->path);
}

absl::Status CheckIsNotNetworkPool(const ActiveTransaction& txn, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_pool, IsPoolOfNetwork(txn, id));
  if (!is_pool) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "the store manages the pool of a fork network: expected one of its members");
}

absl::Status LeavePacksToPool(ActiveTransaction& txn, const std::vector<std::string>& packs,
                              StagedRepository* member) {
  if (packs.empty()) return absl::OkStatus();
  for (const std::string& name : packs) StagePackRemoval(txn.committed(), name, member);
  REPOTXN_RETURN_IF_ERROR(StageDropOfPackIndexes(txn, member, {packs.begin(), packs.end()}));
  // The pool may prune commits that the member's graph would go on naming.
  return StageDropOfCommitGraph(txn, member);
}

NetworkStaging::~NetworkStaging() {
  for (auto& [id, saved] : saved_) {
    const auto found = txn_.changes().repositories.find(id);
    if (found == txn_.changes().repositories.end()) continue;
    StagedRepository& repository = found->second;
    repository.alternates = std::move(saved.alternates);
    repository.pooled_packs = std::move(saved.pooled_packs);
    repository.operations = std::move(saved.operations);
    repository.packs.resize(saved.packs);
    repository.more_objects.resize(saved.more_objects);
    repository.needed_objects.resize(saved.needed_objects);
    repository.has_unproved_links = saved.has_unproved_links;
    repository.joins_network = saved.joins_network;
  }
  if (founded_) txn_.changes().repositories.erase(*founded_);
}

void NetworkStaging::Keep() {
  if (founded_) txn_.changes().paths[locks::PathOfNetworkPool(*founded_)] = PathRow{founded_};
  founded_.reset();
  saved_.clear();
}

absl::StatusOr<StagedRepository*> NetworkStaging::Change(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const staged, txn_.Touch(id));
  saved_.try_emplace(
      id, Saved{staged->alternates, staged->pooled_packs, staged->operations, staged->packs.size(),
                staged->more_objects.size(), staged->needed_objects.size(),
                staged->has_unproved_links, staged->joins_network});
  return staged;
}

absl::StatusOr<std::optional<RepositoryId>> NetworkStaging::FindPool(
    const std::vector<RepositoryId>& ids) {
  for (const RepositoryId& id : ids) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_pool, IsPoolOfNetwork(txn_, id));
    if (is_pool) return id;
  }
  return std::nullopt;
}

absl::StatusOr<std::optional<RepositoryId>> NetworkStaging::PoolOf(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, LinkGraph(txn_).Pools(id));
  return FindPool(pools);
}

// Each repository stands before all that it borrows from.
absl::StatusOr<std::vector<RepositoryId>> NetworkStaging::CommittedChain(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> chain, txn_.ChainAtSnapshot(id));
  std::map<RepositoryId, size_t> reach;
  for (const RepositoryId& each : chain) {
    txn_.reads().files.push_back({each, "objects/info/alternates"});
    REPOTXN_ASSIGN_OR_RETURN(const auto own, txn_.ChainAtSnapshot(each));
    reach[each] = own.size();
  }
  absl::c_stable_sort(chain, [&](const auto& a, const auto& b) { return reach[a] > reach[b]; });
  return chain;
}

absl::Status NetworkStaging::Link(const RepositoryId& user, const LinkedObjects& request,
                                  StagedRepository* to) {
  REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(txn_, user));
  REPOTXN_RETURN_IF_ERROR(CheckUsable(txn_.committed(), *txn_.Find(user)->live,
                                      RepositoryUse::kReadObjects, txn_.snapshot_lsn()));
  return ConflictOr(txn_, user, StageLinkedObjects(txn_, request, to));
}

absl::Status NetworkStaging::LinkUsed(const RepositoryId& user, const std::set<RepositoryId>& users,
                                      LinkedObjects request, StagedRepository* to) {
  if (request.from.empty() || REPOTXN_PLANT("check.join_whole_packs"))
    return Link(user, request, to);
  REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(txn_, user, /*has_borrowers=*/true));
  request.borrower = txn_.Find(user)->live;
  REPOTXN_RETURN_IF_ERROR(CheckUsable(txn_.committed(), *request.borrower,
                                      RepositoryUse::kReadObjects, txn_.snapshot_lsn()));
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, CommittedChain(user));
  std::set<RepositoryId> borrowers = users;
  for (const RepositoryId& id : chain) borrowers.erase(id);
  // A new fork does not inherit its source's ref history.
  const HistoryTable* const history = to->is_fork ? nullptr : txn_.applier().history();
  const auto boundary = FindCopyBoundary(txn_, *txn_.Find(user));
  REPOTXN_RETURN_IF_ERROR(ConflictOr(txn_, user, boundary.status()));
  const auto used =
      FindUsedObjects(txn_, history, users, borrowers, *boundary, request, to->format());
  REPOTXN_RETURN_IF_ERROR(ConflictOr(txn_, user, used.status()));
  request.only = &*used;
  return Link(user, request, to);
}

absl::StatusOr<RepositoryId> NetworkStaging::Join(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const StagedRepository* const member, txn_.Touch(id));
  REPOTXN_RETURN_IF_ERROR(CheckIsNotNetworkPool(txn_, id));
  REPOTXN_ASSIGN_OR_RETURN(std::optional<RepositoryId> pool, PoolOf(id));
  if (pool) return *pool;
  if (member->live == nullptr) return CreatedInSameTransaction();
  if (member->alternates)
    return absl::FailedPreconditionError("alternates were changed by the same transaction");
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn_).Chain(id));
  REPOTXN_ASSIGN_OR_RETURN(pool, FindPool(chain));
  if (!pool) return Found(id);
  REPOTXN_RETURN_IF_ERROR(Relink(id, *pool));
  return *pool;
}

absl::StatusOr<RepositoryId> NetworkStaging::Found(const RepositoryId& founder) {
  REPOTXN_DCHECK(!founded_);
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, CommittedChain(founder));
  REPOTXN_RETURN_IF_ERROR(chain.size() > 1 ? FreezeUses(founder) : ShortenChainsTo(founder));
  REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const member, Change(founder));
  // The pool takes the committed objects, which are complete only under the committed file.
  if (member->files.contains("shallow"))
    return absl::FailedPreconditionError("shallow was changed by the same transaction");
  const auto id = storage::NewId<RepositoryId>(*txn_.committed().root().random());
  REPOTXN_ASSIGN_OR_RETURN(const auto path, RepositoryPath::Parse(locks::PathOfNetworkPool(id)));
  REPOTXN_RETURN_IF_ERROR(
      CreateIn(txn_, path, {.format = member->format()}, member->live->partition(), id).status());
  founded_ = id;
  REPOTXN_ASSIGN_OR_RETURN(const auto moved, MovablePacks(*member));
  REPOTXN_RETURN_IF_ERROR(txn_.GuardPacks(founder, moved));
  REPOTXN_RETURN_IF_ERROR(
      Link(founder, {.from = chain, .is_long_step = true}, &txn_.changes().repositories.at(id)));
  REPOTXN_RETURN_IF_ERROR(CopyShallow(txn_.handle(), founder, id));
  // The switch refuses every change but those of housekeeping, in earlier releases too.
  REPOTXN_RETURN_IF_ERROR(SetReadOnly(txn_.handle(), id, true));
  REPOTXN_RETURN_IF_ERROR(ReplaceLinks(member, id));
  REPOTXN_RETURN_IF_ERROR(LeavePacksToPool(txn_, moved, member));
  return id;
}

absl::Status NetworkStaging::FreezeUses(const RepositoryId& id) {
  LinkGraph graph(txn_);
  REPOTXN_ASSIGN_OR_RETURN(std::set<RepositoryId> users,
                           graph.Borrowers(id, LinkGraph::Deleted::kInclude));
  users.insert(id);
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, graph.Chain(id));
  const auto is_changed = [this](const auto& each) { return HasStagedUses(txn_.Find(each)); };
  if (absl::c_any_of(users, is_changed) || absl::c_any_of(chain, is_changed)) {
    return absl::FailedPreconditionError(
        "a fork cannot join a network in a transaction that has changed it or a related "
        "repository, or has read their objects: do that in another transaction");
  }
  // A later push may name an object that an alternate gets after its packs were listed.
  if (REPOTXN_PLANT("check.join_concurrent_uses")) return absl::OkStatus();
  for (const RepositoryId& user : users) AddReadsOfUses(user, &txn_.reads());
  return absl::OkStatus();
}

absl::Status NetworkStaging::Relink(const RepositoryId& member, const RepositoryId& target) {
  REPOTXN_RETURN_IF_ERROR(FreezeUses(member));
  LinkedObjects request{.from = {}, .is_long_step = true};
  REPOTXN_ASSIGN_OR_RETURN(request.from, CommittedChain(member));
  REPOTXN_ASSIGN_OR_RETURN(request.except, CommittedChain(target));
  std::erase_if(request.from, [&](const RepositoryId& id) {
    return id == member || absl::c_linear_search(request.except, id);
  });
  REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const staged, Change(member));
  REPOTXN_ASSIGN_OR_RETURN(auto users,
                           LinkGraph(txn_).Borrowers(member, LinkGraph::Deleted::kInclude));
  users.insert(member);
  REPOTXN_RETURN_IF_ERROR(LinkUsed(member, users, request, staged));
  staged->has_unproved_links = true;
  return ReplaceLinks(staged, target);
}

absl::Status NetworkStaging::ReplaceLinks(StagedRepository* member, const RepositoryId& target) {
  LinkGraph graph(txn_);
  REPOTXN_RETURN_IF_ERROR(txn_.Touch(target).status());
  REPOTXN_ASSIGN_OR_RETURN(const auto former, graph.Pools(member->id));
  const std::vector<RepositoryId> alternates = {target};
  REPOTXN_RETURN_IF_ERROR(graph.CheckLimits(member->id, alternates));
  member->alternates = alternates;
  member->joins_network = true;
  REPOTXN_RETURN_IF_ERROR(CheckShallowLink(txn_, member, target));
  // Every operation names the final list, so that the file never lacks a pool in between.
  for (const RepositoryId& pool : former) {
    if (pool != target)
      member->operations.emplace_back(wal::UnlinkAlternate{member->id, pool, alternates});
  }
  member->operations.emplace_back(wal::LinkAlternate{member->id, target, alternates});
  return absl::OkStatus();
}

absl::Status NetworkStaging::ShortenChainsTo(const RepositoryId& root) {
  LinkGraph graph(txn_);
  REPOTXN_ASSIGN_OR_RETURN(const auto borrowers,
                           graph.Borrowers(root, LinkGraph::Deleted::kExclude));
  for (const RepositoryId& borrower : borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(const int length, ChainLength(graph, borrower));
    if (length >= objects::kAlternatesDepthMax) REPOTXN_RETURN_IF_ERROR(Relink(borrower, root));
  }
  return absl::OkStatus();
}

absl::Status NetworkStaging::MakeRoomBelow(const RepositoryId& source) {
  LinkGraph graph(txn_);
  REPOTXN_ASSIGN_OR_RETURN(const auto all, graph.Chain(source));
  REPOTXN_ASSIGN_OR_RETURN(const int length, ChainLength(graph, source));
  REPOTXN_ASSIGN_OR_RETURN(const auto pool, FindPool(all));
  // Forks form a line. Any other shape was linked by hand, and stays as its owner made it.
  if (!pool || length < objects::kAlternatesDepthMax || std::ssize(all) != length + 1)
    return absl::OkStatus();
  for (const RepositoryId& each : all) {
    REPOTXN_ASSIGN_OR_RETURN(const auto pools, graph.Pools(each));
    if (pools == std::vector{*pool}) return Relink(source, each);
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> NetworkStaging::IsShallow(const RepositoryId& id) {
  if (const StagedRepository* staged = txn_.Find(id); staged && staged->files.count("shallow"))
    return true;
  REPOTXN_ASSIGN_OR_RETURN(const auto lines, ReadContentOrEmpty(txn_, id, "shallow"));
  return !lines.empty();
}

absl::StatusOr<bool> NetworkStaging::FeedsPool(const RepositoryId& member,
                                               const RepositoryId& pool) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_sharing, IsSharing(txn_.handle(), member));
  if (!is_sharing && !REPOTXN_PLANT("check.only_sharing_feeds")) return false;
  // The packs of a member with other alternates, or with a cut history, are incomplete in the pool.
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, CommittedChain(member));
  if (chain != std::vector{member, pool}) return false;
  for (const RepositoryId& id : chain) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, IsShallow(id));
    if (is_shallow) return false;
  }
  return true;
}

absl::Status NetworkStaging::HandOn(const RepositoryId& source, const RepositoryId& pool,
                                    const RepositoryId& fork) {
  REPOTXN_ASSIGN_OR_RETURN(const bool feeds, FeedsPool(source, pool));
  LinkedObjects request{.from = {}, .except = {pool}};
  LinkedObjects of_former = request;
  REPOTXN_ASSIGN_OR_RETURN(const auto before, CommittedChain(source));
  REPOTXN_ASSIGN_OR_RETURN(const auto after, LinkGraph(txn_).Chain(source));
  for (const RepositoryId& id : before) {
    if (id != pool) (absl::c_linear_search(after, id) ? request : of_former).from.push_back(id);
  }
  REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const to, Change(feeds ? pool : fork));
  const size_t packs_before = to->packs.size();
  // This comes first, because the snapshot may advance.
  if (!of_former.from.empty())
    REPOTXN_RETURN_IF_ERROR(
        LinkUsed(source, {request.from.begin(), request.from.end()}, of_former, to));
  REPOTXN_RETURN_IF_ERROR(Link(source, request, to));
  // Once the source has dropped a pack, the pool no longer keeps what that refers to.
  if (to->packs.size() > packs_before && !REPOTXN_PLANT("check.linked_packs"))
    to->has_unproved_links = true;
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> NetworkStaging::MovablePacks(
    const StagedRepository& member) {
  std::vector<std::string> none;
  REPOTXN_ASSIGN_OR_RETURN(const bool is_shallow, IsShallow(member.id));
  if (is_shallow || member.has_new_objects() || !member.packs.empty() || member.removes_packs() ||
      member.has_operation<wal::ReplaceDerived>()) {
    return none;
  }
  REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(txn_, member.id));
  const auto entries = txn_.fs().List(member.live->directory() / objects::kPackDirectory);
  REPOTXN_RETURN_IF_ERROR(ConflictOr(txn_, member.id, entries.status()));
  for (const storage::DirectoryEntry& entry : *entries) {
    const objects::PathKind kind = objects::ClassifyInPacks(entry.name).kind;
    if (kind == objects::PathKind::kKeep || kind == objects::PathKind::kMultiPackChain) return none;
  }
  return txn_.packs().NamesAt(member.id, txn_.snapshot_lsn());
}

absl::StatusOr<int64_t> NetworkStaging::Share(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const member, Change(id));
  REPOTXN_ASSIGN_OR_RETURN(const auto pool_id, PoolOf(id));
  if (!pool_id || member->live == nullptr || member->alternates) return 0;
  REPOTXN_ASSIGN_OR_RETURN(const bool feeds, FeedsPool(id, *pool_id));
  if (!feeds) return 0;
  REPOTXN_ASSIGN_OR_RETURN(const auto packs, MovablePacks(*member));
  REPOTXN_ASSIGN_OR_RETURN(StagedRepository* const pool, Change(*pool_id));
  if (packs.empty() || pool->removes_packs()) return 0;
  REPOTXN_RETURN_IF_ERROR(txn_.GuardPacks(id, packs));
  // Packs that the pool seems to have are added all the same, since a prune may be removing them.
  REPOTXN_RETURN_IF_ERROR(Link(id, {.from = {id}, .is_long_step = true}, pool));
  pool->has_unproved_links = true;
  REPOTXN_RETURN_IF_ERROR(LeavePacksToPool(txn_, packs, member));
  return std::ssize(packs);
}

}  // namespace repotxn::txn
