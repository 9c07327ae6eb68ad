#include "txn/staging/object_looks.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "absl/functional/function_ref.h"
#include "objects/error_detail.h"
#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "objects/read/pack_links.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/lost_race.h"
#include "txn/staging/grace_period.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/live_objects.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/visible_objects.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

// Rounds of a removal before it takes a turn, and at all. A round beside pushes is over before the next few of them.
constexpr int kRoundsBeforeTurn = 3;
constexpr int kRoundsMax = 64;
constexpr absl::Duration kTurnPatience = absl::Seconds(2);

// Its objects were looked at before there was a transaction, and it borrows.
bool IsAdoptedBorrower(const StagedRepository& repository) {
  return repository.created && repository.created->is_adopted() && repository.alternates;
}

bool UsesObjects(const StagedRepository& repository, const std::vector<StagedObjects*>& stagings, bool has_tips) {
  return IsAdoptedBorrower(repository) || !stagings.empty() || has_tips || repository.has_seen_objects() ||
         !repository.given_up_objects.empty() || repository.has_unproved_links;
}

absl::Status Gone(const ObjectId& oid) {
  return objects::WithDetail(absl::AbortedError("an object was removed concurrently"), "oid",
                             oid.ToHex());
}

// Marks `aborted` as lost to the entry `winner`, or else to the newest one that wrote `written`.
absl::Status LostToUse(absl::Status aborted, const ObjectRemoval& removal, const locks::LockKey& written, wal::Lsn winner = {}) {
  return WithLostRace(std::move(aborted), {locks::ConflictRule::kObjectUsed, locks::LockKey::Objects(removal.id), written, winner});
}

// Gives `commit` a part for a partition in which it has nothing to check, so that its history can be asked.
Partition* TakePartition(PartitionTable& table, wal::PartitionId id, PendingCommit* commit) {
  const auto at = std::lower_bound(
      commit->parts.begin(), commit->parts.end(), id,
      [](const PendingCommit::Part& part, wal::PartitionId other) { return part.partition->id < other; });
  if (at != commit->parts.end() && at->partition->id == id) return at->partition;
  const std::shared_ptr<Partition> pin = table.Pin(id);
  commit->parts.insert(at, PendingCommit::Part{pin.get(), locks::Footprint(), pin});
  return pin.get();
}

// Shows `check` what each loose object names.
absl::Status CheckLooseLinks(storage::FileSystem* fs, const RepositoryState& live,
                             absl::FunctionRef<absl::Status(const ObjectId&)> check) {
  const storage::StorePath objects = live.directory() / "objects";
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> loose, objects::ListLooseObjects(*fs, objects, live.format()));
  for (const ObjectId& oid : loose) {
    const storage::StorePath file = objects / objects::LooseObjectName(oid);
    const auto info = objects::LooseObjectInfo(*fs, file);
    if (info.ok() && info->type == objects::ObjectType::kBlob) continue;
    const auto object = info.ok() ? objects::ReadLooseObject(*fs, file, objects::kLinkingBytesMax) : info.status();
    if (absl::IsNotFound(object.status())) {
      return LostToPackChange("loose objects were packed concurrently", live.id());
    }
    REPOTXN_RETURN_IF_ERROR(object.status());
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> links,
                             objects::ParseObjectLinks(object->type, object->content, live.format()));
    for (const ObjectId& link : links) REPOTXN_RETURN_IF_ERROR(check(link));
  }
  return absl::OkStatus();
}

std::set<std::string> Without(const std::set<std::string>& all, const std::set<std::string>& taken) {
  std::set<std::string> left;
  std::set_difference(all.begin(), all.end(), taken.begin(), taken.end(), std::inserter(left, left.end()));
  return left;
}

}  // namespace

// What goes is judged at the snapshot: what the transaction changes itself would not be looked at.
bool MayRemoveObjects(const StagedChanges& changes) {
  static_assert(wal::kNoteFields == 9, "Decide whether a prune may share a commit with the new field.");
  if (REPOTXN_PLANT("check.prune_alone")) return true;
  for (const auto& [id, repository] : changes.repositories) {
    const bool is_changed = repository.created || repository.is_removed || repository.alternates ||
                            repository.has_new_objects() || !repository.files.empty() || repository.refs.has_changes();
    if (is_changed) return false;
    for (const wal::Operation& operation : repository.operations) {
      // These two record how packs were made.
      if (std::holds_alternative<wal::PutKey>(operation) || std::holds_alternative<wal::DeleteKey>(operation)) continue;
      if (!std::holds_alternative<wal::RemovePack>(operation) && !std::holds_alternative<wal::ReplaceDerived>(operation)) {
        return false;
      }
    }
  }
  return true;
}

absl::Status CheckRepackIsAlone(const StagedChanges& changes) {
  const auto loses = [](const auto& entry) {
    return !entry.second.given_up_objects.empty() || !entry.second.removed_objects.empty();
  };
  if (std::ranges::none_of(changes.repositories, loses) || MayRemoveObjects(changes)) return absl::OkStatus();
  return absl::FailedPreconditionError("a transaction that removes objects cannot make other changes to repositories");
}

absl::Status ObjectLooks::Take() {
  if (rounds_ == 0) REPOTXN_RETURN_IF_ERROR(TakeFirst());
  ObjectRemoval* const removal = txn_.changes().removal.get();
  if (rounds_++ == 0 && removal == nullptr && !must_prove_) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(txn_.limit().Check());
  if (commit_->are_looks_outdated()) {
    REPOTXN_PROBE("txn.looks_outdated");
    if (!REPOTXN_PLANT("txn.look_again_at_once")) txn_.pipeline().AwaitWinner(commit_->looks_outdated_by, txn_.limit());
  }
  if (rounds_ > kRoundsMax) {
    const absl::Status outrun =
        absl::AbortedError("cannot validate objects: concurrent transactions keep removing or referencing them");
    if (removal != nullptr) return LostToUse(outrun, *removal, locks::LockKey::BorrowedObjects(removal->id), commit_->looks_outdated_by);
    const auto last_removal = [](const PendingCommit::ObjectUse& use) { return use.repository->objects_removed(); };
    REPOTXN_DCHECK(!commit_->object_uses.empty());
    return LostToPrune(txn_, outrun, std::ranges::max_element(commit_->object_uses, {}, last_removal)->removals.id);
  }
  if (removal != nullptr && rounds_ > kRoundsBeforeTurn && !turn_.is_held()) TakeTurn(*removal);
  // Later files stay and later writes are remembered; those before are looked at.
  snapshot_ = ScopedSnapshot(txn_.committed().registry());
  const wal::Lsn at = snapshot_->lsn();
  if (rounds_ > 1 || must_prove_) {
    REPOTXN_RETURN_IF_ERROR(ProveUses(at));
    commit_->objects_checked = at;
  }
  if (removal == nullptr) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(LookForUses(removal, at));
  return Watch(*removal, at);
}

absl::Status ObjectLooks::TakeFirst() {
  commit_->objects_checked = txn_.first_snapshot_lsn();
  REPOTXN_RETURN_IF_ERROR(CheckRepackIsAlone(txn_.changes()));
  const bool unlinks = std::any_of(txn_.changes().repositories.begin(), txn_.changes().repositories.end(),
                                   [](const auto& entry) { return entry.second.template has_operation<wal::UnlinkAlternate>(); });
  absl::InlinedVector<RepositoryId, 2> used;
  for (const auto& [id, repository] : txn_.changes().repositories) {
    const std::vector<StagedObjects*> stagings = repository.stagings();
    const bool has_tips = repository.refs.has_new_objects();
    if (!UsesObjects(repository, stagings, has_tips)) continue;
    if (stagings.empty() && has_tips && repository.live != nullptr && !repository.alternates) {
      // Setting a ref has locked the alternates file already, so the read needs no declaration.
      REPOTXN_ASSIGN_OR_RETURN(const auto pools, txn_.committed().AlternatesOf(repository.live.get(), txn_.snapshot_lsn()));
      if (pools.empty()) {
        used.push_back(id);
        continue;
      }
    }
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, ChainOf(repository));
    used.insert(used.end(), chain.begin(), chain.end());
    for (StagedObjects* staging : stagings) {
      commit_->objects_checked = std::min(commit_->objects_checked, staging->links_checked());
      if (REPOTXN_PLANT("check.pack_chain")) continue;
      // Staged for another repository, or for a chain that has lost a link since.
      const std::vector<RepositoryId>& from = staging->links_from();
      if (!std::includes(chain.begin(), chain.end(), from.begin(), from.end())) must_prove_ = true;
      // The chain may also have gained a link while the pack was indexed, and lost it again.
      if (staging == repository.objects.get() && (unlinks || staging->unlinks_seen() != txn_.committed().unlinks()))
        must_prove_ = true;
    }
  }
  if (used.size() > 1) std::sort(used.begin(), used.end());
  used.erase(std::unique(used.begin(), used.end()), used.end());
  for (const RepositoryId& id : used) {
    std::shared_ptr<RepositoryState> live;
    const auto staged = txn_.changes().repositories.find(id);
    if (staged != txn_.changes().repositories.end()) live = staged->second.live;
    if (live == nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.RowOf(id));
      if (!row) continue;  // created by this transaction
      live = txn_.committed().OpenState(id, *row);
    }
    Partition* const partition = TakePartition(*txn_.pipeline().partitions(), live->partition(), commit_);
    commit_->object_uses.push_back({partition, locks::LockKey::Objects(id), std::move(live)});
  }
  return absl::OkStatus();
}

// The repository and all that it borrows from after the transaction; sorted.
absl::StatusOr<std::vector<RepositoryId>> ObjectLooks::ChainOf(const StagedRepository& repository) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<RepositoryId> chain, LinkGraph(txn_).Chain(repository.id));
  std::sort(chain.begin(), chain.end());
  return chain;
}

absl::Status ObjectLooks::ProveUses(wal::Lsn at) {
  if (REPOTXN_PLANT("txn.trust_stale_looks")) return absl::OkStatus();
  for (auto& [id, repository] : txn_.changes().repositories) {
    REPOTXN_RETURN_IF_ERROR(ProveUsesOf(&repository));
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, ChainOf(repository));
    for (StagedObjects* staging : repository.stagings()) staging->NoteLinksChecked(at, chain);
  }
  return absl::OkStatus();
}

absl::Status ObjectLooks::ProveUsesOf(StagedRepository* repository) {
  const std::vector<StagedObjects*> stagings = repository->stagings();
  const std::vector<ObjectId> tips = repository->refs.NewObjects();
  if (!UsesObjects(*repository, stagings, !tips.empty())) return absl::OkStatus();
  const auto lost = [&](absl::Status aborted) { return LostToPrune(txn_, std::move(aborted), repository->id); };
  // Too much to prove again here; who adopts looks again.
  if (IsAdoptedBorrower(*repository)) return lost(absl::AbortedError("borrowed objects were removed concurrently"));
  if (repository->has_unproved_links) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<RepositoryId> chain, ChainOf(*repository));
    for (const PendingCommit::ObjectUse& use : commit_->object_uses) {
      if (use.repository->objects_removed() > txn_.first_snapshot_lsn() &&
          std::binary_search(chain.begin(), chain.end(), use.repository->id())) {
        return lost(absl::AbortedError("objects of the fork network were removed concurrently"));
      }
    }
  }
  REPOTXN_PROBE("txn.objects_proved_again");
  REPOTXN_ASSIGN_OR_RETURN(const auto objects, ObjectsOf(txn_, *repository));
  const auto exists = [&](const ObjectId& oid) {
    return objects != nullptr ? objects->Exists(oid) : absl::StatusOr<bool>(false);
  };
  storage::FileSystem& fs = txn_.fs();
  // An unlink copies nothing behind these commits, even if they were listed only after a pack was indexed.
  const Boundary cuts = StagedBoundary(*repository).value_or(Boundary());
  for (StagedObjects* staging : stagings) {
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<ObjectId> missing, FindMissingLink(fs, *staging, *objects, txn_.limit(), cuts));
    if (!missing) continue;
    // What this transaction has packed itself it packs anew.
    if (staging != repository->objects.get()) return lost(Gone(*missing));
    return objects::WithDetail(
        absl::FailedPreconditionError("an object that the pack depends on was removed "
                                      "concurrently; resend the pack with that object"),
        "oid", missing->ToHex());
  }
  std::vector<ObjectId> needed = tips;
  needed.insert(needed.end(), repository->needed_objects.begin(), repository->needed_objects.end());
  needed.insert(needed.end(), repository->found_objects.begin(), repository->found_objects.end());
  for (const ObjectId& oid : needed) {
    // A transaction that prunes sets no ref, so it has only looked at such an object.
    if (txn_.changes().removal != nullptr && txn_.changes().removal->objects.contains(oid)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_there, exists(oid));
    if (!is_there) return lost(Gone(oid));
  }
  if (repository->given_up_objects.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, CommittedPoolDirectories(txn_, repository->id));
  REPOTXN_ASSIGN_OR_RETURN(const auto borrowed,
                           objects::ObjectSet::Open(fs, pools, repository->format(),
                                                    txn_.packs().Lister()));
  for (const ObjectId& oid : repository->given_up_objects) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_there, borrowed->Holds(oid));
    if (!is_there) return lost(Gone(oid));
  }
  return absl::OkStatus();
}

absl::Status ObjectLooks::LookForUses(ObjectRemoval* removal, wal::Lsn at) {
  if (REPOTXN_PLANT("txn.remove_without_looking")) return absl::OkStatus();
  // The last round may hold up every push of a large network, so it costs little for what has not changed.
  std::set<RepositoryId> new_ids;
  if (removal->borrowers_seen == wal::Lsn::Zero() || txn_.committed().rows()->repositories_changed() > removal->borrowers_seen) {
    REPOTXN_ASSIGN_OR_RETURN(std::set<RepositoryId> ids, txn_.committed().BorrowersOf(removal->id, at));
    ids.insert(removal->id);
    std::erase_if(removal->watched, [&ids](const auto& entry) { return !ids.contains(entry.first); });
    for (const RepositoryId& id : ids) {
      WatchedUser& watched = removal->watched[id];
      if (watched.live != nullptr) continue;
      REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.committed().RowOf(id, at));
      if (row) watched.live = txn_.committed().OpenState(id, *row);
      new_ids.insert(id);
    }
    removal->borrowers_seen = at;
  }
  for (const auto& [id, watched] : removal->watched) {
    if (watched.live == nullptr) continue;  // purged
    const bool is_new = new_ids.contains(id);
    if (!is_new && id != removal->id &&
        std::max(watched.live->changed_lsn(), watched.live->packs().changed()) <= watched.refs_seen) {
      continue;
    }
    const absl::Status looked = LookAtUser(id, is_new, removal, at);
    // A purge takes the directory away before it is published.
    if (!looked.ok() && !watched.live->CheckNotPurged().ok()) {
      return LostToPurge("a repository of the fork network was purged concurrently", id);
    }
    REPOTXN_RETURN_IF_ERROR(looked);
  }
  return absl::OkStatus();
}

absl::Status ObjectLooks::LookAtUser(const RepositoryId& id, bool is_new, ObjectRemoval* removal, wal::Lsn at) {
  storage::FileSystem* const fs = &txn_.fs();
  WatchedUser& watched = removal->watched.at(id);
  // Pushes wait for the turn, so a borrower with evicted packs aborts the prune instead.
  const PackUse use = turn_.is_held() ? PackUse::kIfCached : PackUse::kUpkeep;
  const absl::StatusOr<FileHold> hold = txn_.committed().HoldOnly({id}, {HoldOwner::kTransaction, {use, txn_.limit()}});
  if (turn_.is_held() && IsEvicted(hold.status())) {
    return LostToUse(absl::AbortedError("a repository with evicted packs was linked or changed concurrently"), *removal,
                     locks::LockKey::Subtree(id, ""));
  }
  REPOTXN_RETURN_IF_ERROR(hold.status());
  // Any change to its own packs after `at` brings another round.
  const wal::Lsn packs_at = id == removal->id ? at : wal::Lsn::Max();
  REPOTXN_ASSIGN_OR_RETURN(const objects::SharedPackSet set, txn_.packs().Readable(id, packs_at, packs_at));
  const std::vector<std::string> listed = set->Names();
  const std::set<std::string> packs(listed.begin(), listed.end());
  std::set<std::string> to_read = Without(packs, watched.packs);
  // A borrower that has packed anew may have given up what it had of its own. A merge keeps every object.
  const bool has_packed_anew = id != removal->id && watched.live->packs().objects_given_up() > watched.refs_seen;
  if (has_packed_anew) to_read = packs;
  const std::set<std::string> left = id == removal->id ? Without(packs, removal->removed_packs) : packs;
  PacksOf own(fs, *watched.live, std::vector<std::string>(left.begin(), left.end()));
  const locks::LockKey link = locks::LockKey::Entry(id, "objects/info/alternates");
  absl::string_view in_pack;  // The pack that is being read, if any.
  bool is_in_history = false;
  const auto check = [&](const ObjectId& oid) -> absl::Status {
    if (!removal->objects.contains(oid)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const bool is_own, own.Contains(oid));
    if (is_own) return absl::OkStatus();
    REPOTXN_PROBE("txn.removal_met_a_use");
    const absl::Status used =
        objects::WithDetail(absl::AbortedError("an object that would be removed is referenced again"), "oid", oid.ToHex());
    // A ref that has left the object again matters only to the ref history.
    const wal::Lsn since = txn_.first_snapshot_lsn();
    if (const auto ref = watched.live->FindRefSetTo(oid, since, is_in_history ? std::nullopt : std::optional(at))) {
      return LostToUse(used, *removal, locks::LockKey::Ref(id, ref->first), ref->second);
    }
    if (!in_pack.empty() && !txn_.packs().HadPackAt(id, in_pack, txn_.first_snapshot_lsn())) {
      return LostToUse(used, *removal, locks::LockKey::Entry(id, objects::PackFilePath(in_pack, objects::PathKind::kPack)));
    }
    // The use is an old one. Either the repository has begun to borrow, or it has given up its own copy.
    if (is_new) return LostToUse(used, *removal, link);
    if (has_packed_anew) {
      return LostToUse(used, *removal, locks::LockKey::Children(id, objects::kPackDirectory), watched.live->packs().objects_given_up());
    }
    return WithLostRace(used, {.rule = locks::ConflictRule::kObjectUsed, .key = locks::LockKey::Objects(removal->id), .is_winner_unknown = true});
  };
  // Only one that was adopted has any, and it gets no more.
  if (is_new) REPOTXN_RETURN_IF_ERROR(CheckLooseLinks(fs, *watched.live, check));
  for (const std::string& name : to_read) {
    in_pack = name;
    // Where a history is cut may change; with parents taken for links all the same nothing is lost by it.
    REPOTXN_RETURN_IF_ERROR(objects::VisitPackLinks(
        *fs, watched.live->directory() / objects::kPackDirectory, name, removal->format, objects::ShallowCommits(),
        [&](const ObjectId&, objects::ObjectType, absl::Span<const ObjectId> links) {
          absl::Status status;
          for (auto each = links.begin(); each != links.end() && status.ok(); ++each) status = check(*each);
          return status;
        }));
  }
  in_pack = "";
  watched.packs = packs;
  // Of a new one nobody has looked at the refs; they may be older than the opening, and no change then.
  if (is_new || has_packed_anew || watched.live->changed_lsn() > watched.refs_seen) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> tips, AllTips(watched.live.get(), at));
    for (const ObjectId& tip : tips) REPOTXN_RETURN_IF_ERROR(check(tip));
    // A ref may have come and gone since the last look, and that change must stay undoable.
    if (removal->history_roots && !REPOTXN_PLANT("check.prune_history")) {
      const wal::Lsn after = is_new || has_packed_anew ? wal::Lsn::Zero() : watched.refs_seen;
      REPOTXN_ASSIGN_OR_RETURN(const std::vector<ObjectId> roots, removal->history_roots({id}, after));
      is_in_history = true;
      for (const ObjectId& root : roots) REPOTXN_RETURN_IF_ERROR(check(root));
    }
  }
  if (removal->grace) {
    REPOTXN_ASSIGN_OR_RETURN(const absl::Duration grace, ConfiguredGraceAt(*watched.live, at));
    if (grace > *removal->grace) {
      return LostToUse(absl::AbortedError("a borrower has asked for a longer grace period concurrently"), *removal,
                       is_new ? link : locks::LockKey::Entry(id, "config"));
    }
  }
  watched.refs_seen = at;
  return absl::OkStatus();
}

absl::Status ObjectLooks::Watch(const ObjectRemoval& removal, wal::Lsn at) {
  locks::DeclaredReads reads;
  // One that has been purged since it was looked at uses nothing, and has no partition to watch.
  REPOTXN_ASSIGN_OR_RETURN(const auto row, txn_.committed().RowOf(removal.id, at));
  if (row) {
    AddReadsOfUses(removal.id, &reads);
    reads.files.push_back({removal.id, std::string(locks::kUsesByBorrowers)});
  }
  PendingCommit watch;
  watch.snapshot_lsn = at;
  REPOTXN_RETURN_IF_ERROR(txn_.pipeline().SplitFootprint(wal::Manifest(), reads, &watch));
  commit_->watched = std::move(watch.parts);
  commit_->watched_since = at;
  for (const PendingCommit::Part& part : commit_->watched)
    TakePartition(*txn_.pipeline().partitions(), part.partition->id, commit_);
  return absl::OkStatus();
}

void ObjectLooks::TakeTurn(const ObjectRemoval& removal) {
  if (!txn_.committed().root().options().intent_queue) return;
  turn_ = intents_->LineUp({{locks::LockKey::Root(removal.id), false}}, txn_.limit(), kTurnPatience);
}

}  // namespace repotxn::txn
