// Transactions that rewrite the packs of a repository, and with them what it keeps.
//
// What may go is judged at the snapshot, from its refs and from everything that its borrowers have; what comes in between is met
// at the commit (txn/staging/object_looks.h).
#include <algorithm>
#include <iterator>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/read/object_set.h"
#include "objects/repack/repack.h"
#include "objects/write/quarantine.h"
#include "refs/ref_inspection.h"
#include "storage/status_macros.h"
#include "txn/calls/pack_calls.h"
#include "txn/calls/job_room.h"
#include "txn/commit/pack_jobs.h"
#include "txn/forks/borrower_needs.h"
#include "txn/forks/network_staging.h"
#include "txn/format/damage.h"
#include "txn/format/lost_race.h"
#include "txn/history/history_roots.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/delta_records.h"
#include "txn/staging/derived_staging.h"
#include "txn/staging/grace_period.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/object_looks.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/visible_objects.h"
#include "txn/state/usability.h"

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
absl::StatusOr<bool> IsChainShallow(ActiveTransaction& txn, const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, txn.ChainAtSnapshot(id));
  bool is_shallow = false;
  for (const RepositoryId& each : chain) {
    txn.reads().files.push_back({each, "shallow"});
    // It may be one that this transaction undeletes.
    const StagedRepository* const staged = txn.Find(each);
    REPOTXN_ASSIGN_OR_RETURN(const auto state,
                             staged != nullptr ? staged->live : txn.committed().StateOf(each, txn.snapshot_lsn()));
    REPOTXN_ASSIGN_OR_RETURN(const FileState shallow, state->ReadFile("shallow", txn.snapshot_lsn()));
    is_shallow |= shallow.kind != FileState::Kind::kAbsent;
  }
  return is_shallow;
}

// The longest grace period that the settings of `users` ask for. A network has too many members to declare each `config` as
// read, so the commit looks at those that have changed.
absl::StatusOr<absl::Duration> GraceOfUsers(ActiveTransaction& txn, const std::set<RepositoryId>& users, ObjectRemoval* removal) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_network, IsPoolOfNetwork(txn, removal->id));
  if (!is_network) return LongestConfiguredGrace(txn, users);
  absl::Duration longest = absl::ZeroDuration();
  for (const auto& [id, watched] : removal->watched) {
    REPOTXN_ASSIGN_OR_RETURN(const absl::Duration grace, ConfiguredGraceAt(*watched.live, txn.snapshot_lsn()));
    longest = std::max(longest, grace);
  }
  removal->grace = longest;
  return longest;
}

// One call of RepackObjects(): plans the repack at the snapshot, runs it, and stages its result.
class RepackStaging {
 public:
  RepackStaging(ActiveTransaction& txn, StagedRepository* repository, const RepackOptions& options, PackEffort effort)
      : txn_(txn), repository_(repository), options_(options), effort_(effort) {}

  absl::StatusOr<Repack> Run() {
    REPOTXN_RETURN_IF_ERROR(ChoosePacks());
    REPOTXN_RETURN_IF_ERROR(CollectTips());
    REPOTXN_ASSIGN_OR_RETURN(const FileHold pooled, AddPools());
    REPOTXN_ASSIGN_OR_RETURN(staged_, txn_.stager().StageObjectsToWalk(txn_.id(), live_, txn_.snapshot_lsn(), staging_));
    request_.snapshot = staged_->directory();
    if (repository_->unlink.copy != nullptr) REPOTXN_RETURN_IF_ERROR(AddCopyOfUnlink());
    REPOTXN_RETURN_IF_ERROR(DecideWhatExpires());
    if (joined_ != nullptr) REPOTXN_RETURN_IF_ERROR(KeepCopyOfUnlink());
    REPOTXN_ASSIGN_OR_RETURN(objects::RepackedObjects packed, Rewrite());
    REPOTXN_ASSIGN_OR_RETURN(Repack result, Summarize(packed));
    REPOTXN_RETURN_IF_ERROR(StageNewPacks(packed));
    if (txn_.job() != nullptr) txn_.job()->set_put_off(packed.put_off);
    if (repository_->unlink.copy != nullptr) DropCopyOfUnlink(packed);
    REPOTXN_RETURN_IF_ERROR(StageRemovals(std::move(packed)));
    return result;
  }

 private:
  absl::Status ChoosePacks() {
    request_.objects = live_->directory() / "objects";
    request_.is_incremental = effort_.is_incremental;
    request_.does_what_fits = request_.links_garbage = txn_.job() != nullptr;
    request_.collects_all_garbage = effort_.collects_all_garbage;
    request_.keeps_copies = repository_->has_operation<wal::UnlinkAlternate>();
    request_.replaced_packs = repository_->unlink.left_packs;
    REPOTXN_RETURN_IF_ERROR(CheckNothingIsKept(fs_, request_.objects / "pack"));
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> loose, objects::ListLooseObjects(fs_, request_.objects, live_->format()));
    if (!loose.empty()) return absl::FailedPreconditionError("loose objects have to be packed first");
    REPOTXN_ASSIGN_OR_RETURN(request_.packs, txn_.packs().NamesAt(id_, txn_.snapshot_lsn()));  // [hard case A7]
    committed_packs_ = request_.packs;
    if (txn_.job() != nullptr) REPOTXN_RETURN_IF_ERROR(txn_.job()->Reserve(request_.packs, /*is_long=*/true));
    REPOTXN_RETURN_IF_ERROR(txn_.GuardPacks(id_, request_.packs));
    for (const std::string& name : request_.packs) {
      const PackDeltas pack = DeltasOf(txn_.committed(), *live_, name);
      const bool is_unknown = pack.origin == PackOrigin::kUnknown;
      if (options_.aggressive || pack.awaits_search() || (is_unknown && !request_.is_incremental)) {
        request_.unsearched.push_back(name);
      } else if (is_unknown) {
        trusted_unknown_.insert(name);
      }
    }
    std::ranges::sort(request_.unsearched);
    return absl::OkStatus();
  }

  // What the refs of the repository and its borrowers need.
  absl::Status CollectTips() {
    removal_->id = id_;
    removal_->format = live_->format();
    WatchedUser& own = removal_->watched[id_];
    own.live = live_;
    own.packs.insert(request_.packs.begin(), request_.packs.end());
    own.refs_seen = txn_.snapshot_lsn();
    REPOTXN_ASSIGN_OR_RETURN(request_.tips, AllTips(live_.get(), txn_.snapshot_lsn()));
    REPOTXN_ASSIGN_OR_RETURN(borrowers_, txn_.committed().BorrowersOf(id_, txn_.snapshot_lsn()));
    std::vector<ObjectId> needs;
    if (!borrowers_.empty()) {
      REPOTXN_ASSIGN_OR_RETURN(const auto stored,
                               objects::ObjectSet::Open(fs_, {request_.objects}, live_->format(), PacksAtSnapshot(txn_)));
      REPOTXN_RETURN_IF_ERROR(CollectNeedsOfBorrowers(txn_, borrowers_, *stored, {}, &removal_->watched, &needs));
    }
    // A borrower may use a pack that came after the snapshot. That pack stays, and the commit looks at what it refers to.
    PacksOf repacked(&fs_, *live_, request_.packs);
    for (const ObjectId& need : needs) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_repacked, repacked.Contains(need));
      if (is_repacked) request_.tips.push_back(need);
    }
    std::sort(request_.tips.begin(), request_.tips.end());
    request_.tips.erase(std::unique(request_.tips.begin(), request_.tips.end()), request_.tips.end());
    return absl::OkStatus();
  }

  absl::StatusOr<FileHold> AddPools() {
    // The chain must not change: what it has is given up here.
    REPOTXN_RETURN_IF_ERROR(LinkGraph(txn_).Chain(id_).status());
    REPOTXN_ASSIGN_OR_RETURN(request_.alternates, CommittedPoolDirectories(txn_, id_));
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> pools, txn_.committed().AlternatesOf(id_, txn_.snapshot_lsn()));
    request_.stays_out_of_alternates = request_.is_incremental && !pools.empty();
    for (const RepositoryId& pool : pools) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_network, IsPoolOfNetwork(txn_, pool));
      request_.sheds_unused_copies |= is_network;
      if (!is_network || pools.size() > 1 || txn_.job() == nullptr) continue;
      request_.whole_history_bytes_max = txn_.job()->whole_history_bytes_max();
      network_ = pool;
    }
    // No guard covers the packs of the pools, so even a job has to keep those.
    return txn_.committed().Hold(pools, {.owner = HoldOwner::kTransaction, .strength = HoldStrength::kFiles});
  }

  // A repack reads one directory, and most objects of a former fork are in the pack that its unlink has staged.
  absl::Status AddCopyOfUnlink() {
    const StagedObjects& copy = *repository_->unlink.copy;
    if (std::ranges::count(committed_packs_, copy.pack_name()) > 0) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(joined_, txn_.StageObjects(live_, live_->format()));
    for (std::vector<std::string>* const names : {&request_.packs, &request_.unsearched}) {
      names->insert(std::ranges::upper_bound(*names, copy.pack_name()), copy.pack_name());
    }
    for (const std::string& name : request_.packs) {
      const storage::StorePath from = name == copy.pack_name() ? copy.directory() : live_->directory();
      for (const objects::PathKind kind : objects::kCruftPackFiles) {
        const std::string file = objects::PackFilePath(name, kind);
        const absl::Status linked = fs_.Link(from / file, joined_->directory() / file);
        // Not every pack has every file, and the repack notices a missing one that matters.
        if (!absl::IsNotFound(linked)) REPOTXN_RETURN_IF_ERROR(linked);
      }
    }
    const storage::StorePath committed = std::exchange(request_.objects, joined_->directory() / "objects");
    return objects::BorrowFrom(fs_, request_.snapshot, {committed, request_.objects});
  }

  // The unlink has also copied for staged refs, which are not among the tips. What it has brought in is therefore no garbage.
  absl::Status KeepCopyOfUnlink() {
    REPOTXN_ASSIGN_OR_RETURN(const auto copy,
                             objects::ObjectSet::Open(fs_, {repository_->unlink.copy->directory() / "objects"}, live_->format()));
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> copied, objects::ObjectSet::Cursor(copy.get()).Next(copy->count()));
    PacksOf own(&fs_, *live_, committed_packs_);
    for (const ObjectId& oid : copied) {
      REPOTXN_ASSIGN_OR_RETURN(const bool was_own, own.Contains(oid));
      if (!was_own && !std::ranges::binary_search(request_.expiring, oid)) request_.unexpiring.push_back(oid);
    }
    std::ranges::sort(request_.unexpiring);
    return absl::OkStatus();
  }

  // Call it once the new packs are staged.
  void DropCopyOfUnlink(const objects::RepackedObjects& packed) {
    const std::string name = repository_->unlink.copy->pack_name();
    // The commit of a repack that removes objects is refused, and until then the staged refs may need the copy.
    if (std::ranges::count(packed.kept_packs, name) > 0 || !packed.expired.empty()) return;
    // A new pack may have the same name, and stands behind it.
    repository_->packs.erase(std::ranges::find(repository_->packs, name, &wal::AddPack::name));
    std::erase(repository_->more_objects, std::exchange(repository_->unlink.copy, nullptr));
    if (name == packed.reachable_pack || name == packed.cruft_pack) return;
    std::erase_if(repository_->operations, [key = OriginRemoval(*repository_, name).key](const wal::Operation& operation) {
      const auto* const record = std::get_if<wal::PutKey>(&operation);
      return record != nullptr && record->key == key;
    });
  }

  absl::Status DecideWhatExpires() {
    REPOTXN_ASSIGN_OR_RETURN(request_.is_chain_shallow, IsChainShallow(txn_, id_));
    if (request_.is_chain_shallow) {
      REPOTXN_ASSIGN_OR_RETURN(request_.never_borrowed, ParentsOfShallowCommits(txn_, *repository_));
    }
    // The walk cannot see the history that a staged change to the file exposes.
    if (!request_.is_chain_shallow || !repository_->files.contains("shallow")) {
      request_.expire_before = options_.expire_before;
      request_.expiring = options_.expire_now;
      std::sort(request_.expiring.begin(), request_.expiring.end());
    }
    request_.now = txn_.committed().root().clock()->Now();
    // What a borrower's refs leave behind may be stored here.
    std::set<RepositoryId> users = borrowers_;
    users.insert(id_);
    const absl::Time since = options_.history_since.value_or(txn_.applier().history()->ObjectsKeptSince());
    removal_->history_roots = [table = txn_.applier().history(), since, expiring = request_.expiring](
                                  const std::set<RepositoryId>& ids, wal::Lsn after) {
      auto roots = HistoryRoots(*table, ids, since, after);
      if (roots.ok()) std::erase_if(*roots, [&](const ObjectId& oid) { return std::ranges::binary_search(expiring, oid); });
      return roots;
    };
    REPOTXN_ASSIGN_OR_RETURN(request_.unexpiring, removal_->history_roots(users, wal::Lsn::Zero()));
    if (request_.is_chain_shallow) {
      REPOTXN_ASSIGN_OR_RETURN(const auto parents, ParentsOfUnlistedCommits(txn_, *repository_, borrowers_));
      request_.unexpiring.insert(request_.unexpiring.end(), parents.begin(), parents.end());
      std::sort(request_.unexpiring.begin(), request_.unexpiring.end());
    }
    if (options_.honors_prune_expire) {
      REPOTXN_ASSIGN_OR_RETURN(const absl::Duration grace, GraceOfUsers(txn_, users, removal_.get()));
      if (grace > absl::ZeroDuration()) request_.expire_before = std::min(request_.expire_before, *request_.now - grace);
    }
    if (request_.expire_before > absl::InfinitePast()) REPOTXN_RETURN_IF_ERROR(ExpireNothingWithoutInventories());
    request_.knows_dropped_tips = since <= request_.expire_before;
    return absl::OkStatus();
  }

  // Only an inventory tells garbage from the objects of a ref that the disk has lost. Objects that are named still go.
  absl::Status ExpireNothingWithoutInventories() {
    for (const auto& [user, watched] : removal_->watched) {
      REPOTXN_ASSIGN_OR_RETURN(const auto inventory, watched.live->SummaryOfInventory());
      if (inventory) continue;
      request_.expire_before = absl::InfinitePast();
      // Whoever overrides the repository's settings insists on the prune, and must not take it for done.
      if (options_.honors_prune_expire) return absl::OkStatus();
      REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(user));
      return absl::FailedPreconditionError(absl::StrCat(
          "cannot prune objects while repository ", user.ToHex(), " has no inventory: ",
          row && row->is_removed() ? "it is deleted, so purge or undelete it"
                                   : "let a server take one; `status` tells what is in the way"));
    }
    return absl::OkStatus();
  }

  absl::StatusOr<objects::RepackedObjects> Rewrite() {
    objects::ObjectPackingOptions packing = PackingOptions(txn_.committed(), live_->format(), txn_.limit());
    REPOTXN_RETURN_IF_ERROR(FollowDeltaSettings(*live_, txn_.snapshot_lsn(), *staged_, &packing));
    packing.uses_one_core = effort_.is_in_flood;
    request_.before_writing = [this](int64_t bytes, int64_t count) { return SetRoomAsideForJob(txn_, bytes, count); };
    auto repacked = txn_.RunLongStep([&] { return objects::RepackObjects(fs_, request_, packing); });
    if (absl::IsDataLoss(repacked.status())) {
      // Nothing is missing when what it was looked for in has been packed anew meanwhile.
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> now, txn_.packs().NewestNames(id_));
      if (now != committed_packs_) {
        return LostToPackChange("packs of the repository changed concurrently", id_);
      }
    }
    REPOTXN_RETURN_IF_ERROR(ConflictOr(txn_, id_, repacked.status()));
    if (!repacked->expired.empty()) {
      for (const auto& [user, watched] : removal_->watched) {
        REPOTXN_RETURN_IF_ERROR(CheckNoRefIsLost(fs_, txn_.applier(), watched.live.get(), txn_.snapshot_lsn()));
      }
    }
    return repacked;
  }

  absl::StatusOr<Repack> Summarize(const objects::RepackedObjects& packed) const {
    Repack result;
    result.packs_before = static_cast<int64_t>(request_.packs.size());
    result.packs_after = std::ssize(packed.kept_packs) - std::ssize(request_.replaced_packs) +
                         (packed.reachable_pack.empty() ? 0 : 1) + (packed.cruft_pack.empty() ? 0 : 1);
    result.reachable = packed.reachable;
    result.cruft = packed.cruft;
    result.borrowers = std::ssize(borrowers_);
    for (const RepositoryId& borrower : borrowers_) {
      REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(borrower));
      if (row && row->is_removed()) result.deleted_borrowers.push_back(row->path);
    }
    result.borrowed = static_cast<int64_t>(packed.borrowed.size());
    result.removed = static_cast<int64_t>(packed.expired.size());
    return result;
  }

  absl::Status StageNewPacks(const objects::RepackedObjects& packed) {
    const PackOrigin searched = packed.has_left_out_search ? PackOrigin::kJoined : PackOrigin::kSearched;
    for (const std::string& name : packed.searched_packs) repository_->operations.push_back(OriginRecord(*repository_, name, searched));
    // A new pack that has taken in one of unknown origin is of unknown origin itself.
    for (const std::string& name : packed.kept_packs) trusted_unknown_.erase(name);
    PackOrigin origin = trusted_unknown_.empty() ? searched : PackOrigin::kUnknown;
    if (packed.copied > 0) {
      // What the pool prunes or expunges meanwhile must not come back as a copy.
      repository_->has_unproved_links = true;
      // The copies keep their stored deltas.
      const auto lent = DeltasOfChain(txn_.committed(), network_, txn_.snapshot_lsn());
      if (lent.ok() && NeedSearchWhenCopied(*lent)) origin = PackOrigin::kJoined;
    }
    std::vector<std::string> cruft_packs = packed.linked_cruft_packs;
    if (!packed.cruft_pack.empty()) cruft_packs.push_back(packed.cruft_pack);
    for (const std::string& cruft_pack : cruft_packs) {
      REPOTXN_ASSIGN_OR_RETURN(auto cruft, txn_.StageObjects(live_, live_->format(), staging_));
      for (const objects::PathKind kind : objects::kCruftPackFiles) {
        const std::string name = objects::PackFilePath(cruft_pack, kind);
        REPOTXN_RETURN_IF_ERROR(fs_.Rename(staged_->directory() / name, cruft->directory() / name));
      }
      REPOTXN_RETURN_IF_ERROR(txn_.RunLongStep([&] {
        // A linked pack keeps its record.
        const PackOrigin of_cruft = cruft_pack == packed.cruft_pack ? origin : PackOrigin::kUnknown;
        return StagePacked({cruft_pack, packed.cruft}, std::move(cruft), of_cruft, repository_, /*is_cruft=*/true);
      }));
    }
    return txn_.RunLongStep([&] {
      return StagePacked({packed.reachable_pack, packed.reachable}, std::move(staged_), origin, repository_);
    });
  }

  absl::Status StageRemovals(objects::RepackedObjects packed) {
    std::set<std::string> stays(packed.kept_packs.begin(), packed.kept_packs.end());
    stays.insert(packed.reachable_pack);
    stays.insert(packed.cruft_pack);
    for (const std::string& name : committed_packs_) {
      if (stays.contains(name)) continue;
      StagePackRemoval(txn_.committed(), name, repository_);
      removal_->removed_packs.insert(name);
    }
    // A removed pack may have objects that now remain only in a kept one, which another repack must not remove in turn.
    // Nor should a pack get its record after it has gone.
    if (!removal_->removed_packs.empty() || !packed.searched_packs.empty() || !packed.linked_cruft_packs.empty()) {
      for (const std::string& name : packed.kept_packs) {
        txn_.reads().files.push_back({id_, objects::PackFilePath(name, objects::PathKind::kPack)});
      }
    }
    REPOTXN_RETURN_IF_ERROR(StageDropOfPackIndexes(txn_, repository_, removal_->removed_packs));
    // Git believes it about commits that are gone; those that are given up may go elsewhere later.
    if (!packed.expired.empty() || !packed.borrowed.empty()) {
      // What is left of a fork's own graph would hide that of its pool.
      REPOTXN_RETURN_IF_ERROR(packed.borrowed.empty() ? StagePruneOfCommitGraph(txn_, staging_, repository_, packed.expired)
                                                      : StageDropOfCommitGraph(txn_, repository_));
      repository_->drops_after_changes = !MayRemoveObjects(txn_.changes());
    }
    repository_->given_up_objects = std::move(packed.borrowed);
    if (!packed.expired.empty()) {
      removal_->objects.insert(packed.expired.begin(), packed.expired.end());
      repository_->removed_objects = std::move(packed.expired);
      txn_.changes().removal = std::move(removal_);
    }
    return absl::OkStatus();
  }

  ActiveTransaction& txn_;
  StagedRepository* const repository_;
  const RepackOptions& options_;
  const PackEffort effort_;
  const RepositoryId id_ = repository_->id;
  const std::shared_ptr<RepositoryState> live_ = repository_->live;
  storage::FileSystem& fs_ = txn_.fs();
  const StagingOptions staging_{.keeps_replaced_packs = txn_.job() == nullptr};

  objects::RepackRequest request_;
  std::vector<std::string> committed_packs_;
  std::shared_ptr<StagedObjects> joined_;  // Links to those and to the copy of an unlink.
  std::set<std::string> trusted_unknown_;  // Packs without a record whose deltas are reused.
  std::set<RepositoryId> borrowers_;
  RepositoryId network_;  // The pool from which objects may be copied.
  std::unique_ptr<ObjectRemoval> removal_ = std::make_unique<ObjectRemoval>();
  std::shared_ptr<StagedObjects> staged_;
};

}  // namespace

absl::StatusOr<Repack> RepackWith(ActiveTransaction& txn, const RepositoryId& id, const RepackOptions& options, PackEffort effort) {
  return RunPackCall(txn, id, [&](StagedRepository* repository) -> absl::StatusOr<Repack> {
    REPOTXN_RETURN_IF_ERROR(CheckUsable(txn.committed(), *repository->live, RepositoryUse::kBorrowObjects, txn.snapshot_lsn()));
    REPOTXN_RETURN_IF_ERROR(CheckDirectoriesAreWhole(txn, id, /*has_borrowers=*/true));
    // One: what a second one relies on may be what the first one gives up.
    for (const auto& [other, staged] : txn.changes().repositories) {
      if (staged.is_repacked() || !staged.given_up_objects.empty()) {
        return absl::FailedPreconditionError("transaction already repacks a repository");
      }
    }
    return RepackStaging(txn, repository, options, effort).Run();
  });
}

absl::StatusOr<Repack> Transaction::RepackObjects(const RepositoryId& id, const RepackOptions& options) {
  return RepackWith(*active_, id, options, {});
}

}  // namespace repotxn::txn
