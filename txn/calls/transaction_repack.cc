// Transactions that rewrite the packs of a repository, and with them what it keeps.
//
// What may go is judged at the snapshot, from its refs and from everything that its borrowers have; what comes in between is met
// at the commit (txn/staging/object_looks.h).
#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/read/object_set.h"
#include "objects/repack/repack.h"
#include "refs/ref_inspection.h"
#include "storage/status_macros.h"
#include "txn/apply/entry_applier.h"
#include "txn/calls/call_runner.h"
#include "txn/commit/pack_jobs.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"
#include "txn/format/lost_race.h"
#include "txn/history/history_roots.h"
#include "txn/staging/borrower_needs.h"
#include "txn/staging/derived_staging.h"
#include "txn/staging/grace_period.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/long_step.h"
#include "txn/staging/network_staging.h"
#include "txn/staging/object_looks.h"
#include "txn/staging/object_stager.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/staged_changes.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/transaction_validator.h"
#include "txn/staging/visible_objects.h"
#include "txn/state/committed_state.h"
#include "txn/state/usability.h"
#include "txn/transaction.h"

namespace repotxn::txn {
namespace {

// Files that say that a pack must stay: somebody else's word, which nothing here may overrule.
absl::Status CheckNothingIsKept(storage::FileSystem& fs, const storage::StorePath& packs) {
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(packs));
  for (const storage::DirectoryEntry& entry : entries) {
    if (objects::ClassifyInPacks(entry.name).kind != objects::PathKind::kKeep) continue;
    return absl::FailedPreconditionError(absl::StrCat(
        "cannot repack: found a keep file that the store did not create: ", entry.name));
  }
  return absl::OkStatus();
}

// The objects of a ref that the disk has lost look unreachable, and must be there when the ref is restored.
absl::Status CheckNoRefIsLost(storage::FileSystem& fs, EntryApplier& applier, RepositoryState* live, wal::Lsn at) {
  const auto damaged = [live](absl::string_view finding) {
    return absl::DataLossError(
        absl::StrCat("cannot prune objects while repository ", live->id().ToHex(), " is damaged: ", finding));
  };
  // The last comparison may be long ago.
  const auto differences = live->CompareWithInventory();
  if (!live->CheckNotPurged().ok()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(differences.status());
  if (!differences->empty()) return damaged(DamageLine(differences->front()));
  const auto findings = applier.CompareFilesOf(live, at, /*accept=*/false);
  if (!live->CheckNotPurged().ok()) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(findings.status());
  const storage::MutexLock latch(live->latch());
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, refs::RefBackend::Detect(fs, live->directory()));
  for (const FileDamage& finding : *findings) {
    if (finding.kind == DamageKind::kBadRefStorage || refs::IsRefStorage(*backend, finding.file)) {
      return damaged(DamageSentence(finding));
    }
  }
  if (applier.checksums() != nullptr || !live->CheckNotPurged().ok()) return absl::OkStatus();
  // A node of a cluster has no checksums that would show these.
  if (!refs::HasHead(fs, live->directory(), live->format())) return damaged("HEAD is missing");
  REPOTXN_ASSIGN_OR_RETURN(const auto unused, refs::FindUnusedNewerRefs(*backend, fs, live->directory(), live->format()));
  return unused ? damaged(absl::StrCat(*unused, " has newer refs and is not in use")) : absl::OkStatus();
}

// Whether history is cut in the repository or one that it borrows from; that it is not stays so until the commit.
absl::StatusOr<bool> IsChainShallow(CommittedState& committed, StagedChanges* changes, const RepositoryId& id) {
  absl::Status failure;
  const std::vector<RepositoryId> chain = committed.ChainOf(id, changes->snapshot_lsn, &failure);
  REPOTXN_RETURN_IF_ERROR(failure);
  bool is_shallow = false;
  for (const RepositoryId& each : chain) {
    changes->reads.files.push_back({each, "shallow"});
    // It may be one that this transaction undeletes.
    const StagedRepository* const staged = changes->Find(each);
    REPOTXN_ASSIGN_OR_RETURN(const auto state,
                             staged != nullptr ? staged->live : committed.StateOf(each, changes->snapshot_lsn));
    REPOTXN_ASSIGN_OR_RETURN(const FileState shallow, state->ReadFile("shallow", changes->snapshot_lsn));
    is_shallow |= shallow.kind != FileState::Kind::kAbsent;
  }
  return is_shallow;
}

// The longest grace period that the settings of `users` ask for. A network has too many members to declare each `config` as
// read, so the commit looks at those that have changed.
absl::StatusOr<absl::Duration> GraceOfUsers(CommittedState& committed, StagedChanges* changes,
                                            const std::set<RepositoryId>& users, ObjectRemoval* removal) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_network, IsPoolOfNetwork(committed, *changes, removal->id));
  if (!is_network) return LongestConfiguredGrace(committed, changes, users);
  absl::Duration longest = absl::ZeroDuration();
  for (const auto& [id, watched] : removal->watched) {
    REPOTXN_ASSIGN_OR_RETURN(const absl::Duration grace, ConfiguredGraceAt(*watched.live, changes->snapshot_lsn));
    longest = std::max(longest, grace);
  }
  removal->grace = longest;
  return longest;
}

absl::StatusOr<Repack> StageRepack(CommittedState& committed, TransactionValidator& validator, ObjectStager& stager,
                                   EntryApplier& applier, StagedChanges* changes, StagedRepository* repository,
                                   const RepackOptions& options) {
  const RepositoryId& id = repository->id;
  const std::shared_ptr<RepositoryState> live = repository->live;
  storage::FileSystem& fs = *committed.file_system();
  const storage::StorePath objects = live->directory() / "objects";
  objects::ObjectPackingOptions packing = PackingOptions(committed, live->format(), changes->limit);
  packing.uses_one_core = changes->is_in_flood;
  REPOTXN_RETURN_IF_ERROR(CheckNothingIsKept(fs, objects / "pack"));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> loose, objects::ListLooseObjects(fs, objects, live->format()));
  if (!loose.empty()) return absl::FailedPreconditionError("loose objects have to be packed first");

  objects::RepackRequest request;
  REPOTXN_ASSIGN_OR_RETURN(request.packs, ListPacksAt(committed, *live, changes->snapshot_lsn));  // [hard case A7]
  if (changes->job != nullptr) REPOTXN_RETURN_IF_ERROR(changes->job->Reserve(request.packs, /*is_long=*/true));
  REPOTXN_RETURN_IF_ERROR(GuardPacks(committed, changes, id, request.packs));
  auto removal = std::make_unique<ObjectRemoval>();
  removal->id = id;
  removal->format = live->format();
  WatchedUser& own = removal->watched[id];
  own.live = live;
  own.packs.insert(request.packs.begin(), request.packs.end());
  own.refs_seen = changes->snapshot_lsn;
  REPOTXN_ASSIGN_OR_RETURN(request.tips, AllTips(live.get(), changes->snapshot_lsn));
  REPOTXN_ASSIGN_OR_RETURN(const std::set<RepositoryId> borrowers, committed.BorrowersOf(id, changes->snapshot_lsn));
  REPOTXN_RETURN_IF_ERROR(CollectNeedsOfBorrowers(committed, validator, stager, changes, borrowers,
                                                  live->format(), {objects}, &removal->watched, &request.tips));
  // The chain must not change: what it has is given up here.
  REPOTXN_RETURN_IF_ERROR(LinkGraph(committed, changes).Chain(id).status());
  REPOTXN_ASSIGN_OR_RETURN(request.alternates, CommittedPoolDirectories(committed, *changes, id));
  request.objects = objects;
  request.is_incremental = changes->is_incremental;
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> pools, committed.AlternatesOf(id, changes->snapshot_lsn));
  if (changes->is_incremental && pools.size() == 1) {
    REPOTXN_ASSIGN_OR_RETURN(request.stays_out_of_alternates, IsPoolOfNetwork(committed, *changes, pools.front()));
  }
  request.collects_all_garbage = changes->collects_all_garbage;
  // No guard covers the packs of the pools, so even a job has to keep those.
  REPOTXN_ASSIGN_OR_RETURN(const FileHold pooled, committed.Hold(pools, {.owner = HoldOwner::kTransaction, .strength = HoldStrength::kFiles}));
  const StagingOptions staging{.keeps_replaced_packs = changes->job == nullptr};
  REPOTXN_ASSIGN_OR_RETURN(auto staged, stager.StageObjectsToWalk(changes->id, live, changes->snapshot_lsn, staging));
  request.snapshot = staged->directory();
  REPOTXN_ASSIGN_OR_RETURN(request.is_chain_shallow, IsChainShallow(committed, changes, id));
  if (request.is_chain_shallow) {
    REPOTXN_ASSIGN_OR_RETURN(request.never_borrowed, ParentsOfShallowCommits(committed, changes, *repository));
  }
  // The walk cannot see the history that a staged change to the file exposes.
  if (!request.is_chain_shallow || !repository->files.contains("shallow")) {
    request.expire_before = options.expire_before;
    request.expiring = options.expire_now;
    std::sort(request.expiring.begin(), request.expiring.end());
  }
  request.now = committed.root().clock()->Now();
  // What a borrower's refs leave behind may be stored here.
  std::set<RepositoryId> users = borrowers;
  users.insert(id);
  removal->history_roots = [table = applier.history(), since = options.history_since, expiring = request.expiring](
                               const std::set<RepositoryId>& ids, wal::Lsn after) {
    auto roots = HistoryRoots(*table, ids, since, after);
    if (roots.ok()) std::erase_if(*roots, [&](const ObjectId& oid) { return std::ranges::binary_search(expiring, oid); });
    return roots;
  };
  REPOTXN_ASSIGN_OR_RETURN(request.unexpiring, removal->history_roots(users, wal::Lsn::Zero()));
  if (request.is_chain_shallow) {
    REPOTXN_ASSIGN_OR_RETURN(const auto parents, ParentsOfUnlistedCommits(committed, changes, *repository, borrowers));
    request.unexpiring.insert(request.unexpiring.end(), parents.begin(), parents.end());
    std::sort(request.unexpiring.begin(), request.unexpiring.end());
  }
  if (options.honors_prune_expire) {
    REPOTXN_ASSIGN_OR_RETURN(const absl::Duration grace, GraceOfUsers(committed, changes, users, removal.get()));
    if (grace > absl::ZeroDuration()) request.expire_before = std::min(request.expire_before, *request.now - grace);
  }

  auto repacked = validator.RunLongStep(changes, [&] { return objects::RepackObjects(fs, request, packing); });
  if (absl::IsDataLoss(repacked.status())) {
    // Nothing is missing when what it was looked for in has been packed anew meanwhile.
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> now, ListPacks(committed, id));
    if (now != request.packs) {
      return LostToPackChange("packs of the repository changed concurrently", id);
    }
  }
  REPOTXN_RETURN_IF_ERROR(ConflictOr(committed, validator, changes, id, repacked.status()));
  objects::RepackedObjects& packed = *repacked;
  if (!packed.expired.empty()) {
    for (const auto& [user, watched] : removal->watched) {
      REPOTXN_RETURN_IF_ERROR(CheckNoRefIsLost(fs, applier, watched.live.get(), changes->snapshot_lsn));
    }
  }
  Repack result;
  result.packs_before = static_cast<int64_t>(request.packs.size());
  result.packs_after =
      std::ssize(packed.kept_packs) + (packed.reachable_pack.empty() ? 0 : 1) + (packed.cruft_pack.empty() ? 0 : 1);
  result.reachable = packed.reachable;
  result.cruft = packed.cruft;
  result.borrowers = std::ssize(borrowers);
  for (const RepositoryId& borrower : borrowers) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, committed.RowOf(borrower, changes->snapshot_lsn));
    if (row && row->is_removed()) result.deleted_borrowers.push_back(row->path);
  }
  result.borrowed = static_cast<int64_t>(packed.borrowed.size());
  result.removed = static_cast<int64_t>(packed.expired.size());
  std::set<std::string> stays(packed.kept_packs.begin(), packed.kept_packs.end());
  stays.insert(packed.reachable_pack);
  stays.insert(packed.cruft_pack);
  if (!packed.cruft_pack.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(auto cruft, stager.StageObjectsOf(changes->id, live, live->format(), staging));
    for (const objects::PathKind kind : objects::kCruftPackFiles) {
      const std::string name = objects::PackFilePath(packed.cruft_pack, kind);
      REPOTXN_RETURN_IF_ERROR(fs.Rename(staged->directory() / name, cruft->directory() / name));
    }
    REPOTXN_RETURN_IF_ERROR(validator.RunLongStep(changes, [&] {
      return StagePacked({packed.cruft_pack, packed.cruft}, std::move(cruft), repository, /*is_cruft=*/true);
    }));
  }
  REPOTXN_RETURN_IF_ERROR(validator.RunLongStep(changes, [&] {
    return StagePacked({packed.reachable_pack, packed.reachable}, std::move(staged), repository);
  }));
  for (const std::string& name : request.packs) {
    if (stays.contains(name)) continue;
    repository->operations.push_back(wal::RemovePack{id, name});
    removal->removed_packs.insert(name);
  }
  // A removed pack may have objects that now remain only in a kept one, which another repack must not remove in turn.
  if (!removal->removed_packs.empty()) {
    for (const std::string& name : packed.kept_packs) {
      changes->reads.files.push_back({id, objects::PackFilePath(name, objects::PathKind::kPack)});
    }
  }
  REPOTXN_RETURN_IF_ERROR(StageDropOfPackIndexes(committed, changes, repository, removal->removed_packs));
  // Git believes it about commits that are gone; those that are given up may go elsewhere later.
  if (!packed.expired.empty() || !packed.borrowed.empty())
    REPOTXN_RETURN_IF_ERROR(StageDropOfCommitGraph(committed, changes, repository));
  repository->given_up_objects = std::move(packed.borrowed);
  if (!packed.expired.empty()) {
    removal->objects.insert(packed.expired.begin(), packed.expired.end());
    repository->removed_objects = std::move(packed.expired);
    changes->removal = std::move(removal);
  }
  return result;
}

}  // namespace

absl::StatusOr<Repack> Transaction::RepackObjects(const RepositoryId& id, const RepackOptions& options) {
  return Call([&](const ActiveCall& call) -> absl::StatusOr<Repack> {
    REPOTXN_RETURN_IF_ERROR(call.CheckWritable());
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, Touch(*state_, changes_.get(), id));
    const std::shared_ptr<RepositoryState> live = repository->live;
    if (live == nullptr) return CreatedInSameTransaction();
    REPOTXN_RETURN_IF_ERROR(CheckUsable(*state_, *live, RepositoryUse::kBorrowObjects, changes_->snapshot_lsn));
    REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(*state_, *changes_, id, /*has_borrowers=*/true));
    // One: what a second one relies on may be what the first one gives up.
    for (const auto& [other, staged] : changes_->repositories) {
      if (staged.removes_packs() || !staged.given_up_objects.empty()) {
        return absl::FailedPreconditionError("transaction already repacks a repository");
      }
    }
    auto repack = StageRepack(*state_, *validator_, *stager_, *applier_, changes_.get(), repository, options);
    // A purge on demand does not wait, and may have taken the directory away during the call.
    if (!repack.ok()) REPOTXN_RETURN_IF_ERROR(live->CheckNotPurged());
    return repack;
  });
}

}  // namespace repotxn::txn
