#include "services/repair/peer_repair.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/read/object_lookup.h"
#include "refs/ref_storage.h"
#include "services/repair/directory_vote.h"
#include "services/scan/copy_stream.h"
#include "services/scan/disputes.h"
#include "services/scan/ref_content.h"
#include "storage/base/check.h"
#include "storage/base/checksum.h"
#include "storage/fs/file_digest.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"
#include "txn/state/file_hold.h"
#include "txn/state/inventory_check.h"
#include "txn/state/leftovers.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kScrubDigestTimeout = absl::Seconds(3);
constexpr absl::Duration kScrubTransferTimeout = absl::Seconds(30);
constexpr int kRepairAttemptsMax = 4;

std::vector<std::string> DifferentPlainFiles(const Inventory& a, const Inventory& b) {
  Inventory different;
  absl::c_set_symmetric_difference(a, b, std::inserter(different, different.end()));
  std::vector<std::string> names;
  for (const auto& [name, digest] : different) {
    if (!objects::IsObjectFile(name)) names.push_back(name);
  }
  return names;
}

bool NamesFile(const std::vector<FileDamage>& damage, const std::string& name) {
  return absl::c_any_of(damage, [&](const FileDamage& one) { return one.file == name; });
}

// Makes the name `path` durable, together with any directories that were created for it.
absl::Status SyncAncestors(storage::FileSystem& fs, storage::StorePath path) {
  while (!path.IsRoot()) {
    path = path.Parent();
    REPOTXN_RETURN_IF_ERROR(fs.SyncDirectory(path));
  }
  return absl::OkStatus();
}

absl::Status InstallRepairedFile(storage::FileSystem& fs, const storage::StorePath& from,
                                 const storage::StorePath& to) {
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, to.Parent()));
  const auto obstacle = fs.Stat(to);
  if (obstacle.ok() && obstacle->kind == storage::FileKind::kDirectory)
    REPOTXN_RETURN_IF_ERROR(fs.RemoveDirectory(to));
  REPOTXN_RETURN_IF_ERROR(fs.Rename(from, to));
  return SyncAncestors(fs, to);
}

absl::StatusOr<DirectoryNames> AskForDirectories(wal::PeerLink* link, const wal::NodeName& node,
                                                 const RepositoryId& id) {
  DirectoryNames names;
  const auto add = [&names](absl::string_view name, absl::string_view) {
    names.emplace(name);
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(CallForStream(link, node, kScrubDirectoriesMethod, id.bytes(), "",
                                        CopyStreamReader::OfRows(add), kScrubDigestTimeout));
  return names;
}

}  // namespace

struct PeerRepair::PeerListing {
  wal::NodeName node;
  Inventory files;
  absl::StatusOr<DirectoryNames> directories;
  bool is_undamaged = false;
};

struct PeerRepair::Attempt {
  std::shared_ptr<RepositoryState> state;
  RepositoryInspector::ExactInventory own;
  std::vector<RepositoryId> alternates;
  std::vector<PeerListing> peers;
  int64_t majority = 0;
  int64_t own_vote = 0;  // Zero unless this node is a replica without a dispute.
  int64_t other_replicas = 0;
  bool is_disputed = false;
  storage::StorePath scratch;
  objects::ReadPacer pacer;

  int64_t PeersWith(const std::string& name) const {
    return absl::c_count_if(peers,
                            [&](const PeerListing& peer) { return peer.files.contains(name); });
  }
  bool IsKnownBad(const std::vector<FileDamage>& damage, const std::string& name) const {
    if (name != kRefsItem) return NamesFile(damage, name);
    return own.files.at(name) == kUnreadableItem ||
           absl::c_any_of(damage, [&](const FileDamage& one) {
             return refs::MayBeRefStorage(one.file) && !own.files.contains(one.file);
           });
  }
  int64_t VotesFor(const Inventory& files) const {
    return absl::c_count_if(peers, [&](const PeerListing& peer) {
      return peer.is_undamaged && DifferentPlainFiles(peer.files, files).empty();
    });
  }
};

PeerRepair::PeerRepair(StoreRoot* root, RepositoryInspector* inspector, SnapshotRegistry* registry,
                       SnapshotMaker* snapshots, Publisher* publisher, ReplicaEngine* replica,
                       wal::PeerLink* link, InventoryKeeper* keeper)
    : root_(root),
      fs_(root->file_system()),
      clock_(root->clock()),
      inspector_(inspector),
      registry_(registry),
      snapshots_(snapshots),
      publisher_(publisher),
      replica_(replica),
      link_(link),
      keeper_(keeper),
      source_(root, inspector, replica, link) {}

PeerRepair::Result PeerRepair::Run(const RepositoryId& id, const std::vector<FileDamage>& damage,
                                   const objects::ReadPacer& pacer) {
  Result result;
  std::vector<FileDamage> left = damage;
  for (int i = 0; i < kRepairAttemptsMax; ++i) {
    result.differences.clear();
    result.status = CompareAndRepair(id, left, pacer, &result);
    if (!absl::IsAborted(result.status)) break;
    std::erase_if(left, [&](const FileDamage& one) {
      return absl::c_linear_search(result.repaired, one.file);
    });
  }
  return result;
}

absl::Status PeerRepair::CompareAndRepair(const RepositoryId& id,
                                          const std::vector<FileDamage>& damage,
                                          const objects::ReadPacer& pacer, Result* result) {
  wal::SequencedReplicator* const log = replica_->log();
  std::optional<wal::ReplicaRecord> record = log->record();
  if (!record) {
    REPOTXN_ASSIGN_OR_RETURN(record, log->ReadRecord());
  }
  if (!record) return absl::UnavailableError("store has no replicas yet");
  Attempt attempt;
  attempt.majority = static_cast<int64_t>(record->majority());
  attempt.own_vote = record->HasReplica(log->self()) ? 1 : 0;
  attempt.other_replicas = std::ssize(record->replicas) - attempt.own_vote;
  REPOTXN_ASSIGN_OR_RETURN(attempt.is_disputed, Disputes(fs_).Contains(id));
  if (attempt.is_disputed && attempt.other_replicas > 0) attempt.own_vote = 0;

  // The usual case ends here, after two small calls and without a lock on any node.
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, source_.QuickDigest(id));
  const auto has_same_directories = [&](const wal::NodeName& node) {
    const absl::StatusOr<DirectoryNames> theirs = AskForDirectories(link_, node, id);
    return !theirs.ok() || theirs == ListOrdinaryDirectories(*fs_, id);
  };
  int64_t agreeing = attempt.own_vote;
  std::vector<wal::NodeName> reachable;
  for (const wal::NodeName& node : record->replicas) {
    if (node != log->self()) {
      REPOTXN_RETURN_IF_ERROR(pacer(0));
      const auto theirs =
          link_->Call(node, kScrubDigestMethod, id.bytes(), {}, {}, kScrubDigestTimeout);
      if (theirs.ok()) reachable.push_back(node);
      if (theirs.ok() && *theirs == digest && has_same_directories(node)) ++agreeing;
    }
    if (damage.empty() && agreeing >= attempt.majority) return Disputes(fs_).Remove(id);
  }
  if (reachable.empty()) return absl::UnavailableError("no other node is reachable");

  // A pack that is removed from now on stays condemned, so it cannot be mistaken for a lost one.
  // The versions of all refs that change from now on are kept too.
  const ScopedSnapshot snapshot(registry_);
  attempt.scratch = layout::Staging() / absl::StrCat("repair-", attempts_.fetch_add(1));
  const absl::Cleanup finish = [&] { RemoveTemporary(*fs_, attempt.scratch, root_->leftovers()); };
  attempt.pacer = pacer;
  REPOTXN_ASSIGN_OR_RETURN(attempt.state, inspector_->Open(id));
  REPOTXN_ASSIGN_OR_RETURN(attempt.alternates, inspector_->AlternatesOf(id));
  REPOTXN_ASSIGN_OR_RETURN(attempt.own, inspector_->TakeExactInventory(attempt.state.get()));
  absl::Status refusal;
  for (const wal::NodeName& node : reachable) {
    auto listing = AskForListing(node, attempt);
    refusal.Update(listing.status());
    if (listing.ok()) attempt.peers.push_back(*std::move(listing));
  }
  if (attempt.peers.empty()) return refusal;
  // A directory may show the work of an entry that its node has not published yet.
  REPOTXN_RETURN_IF_ERROR(source_.CatchUpWithLog());
  REPOTXN_RETURN_IF_ERROR(inspector_->RowOf(id).status());

  // Objects first, since refs need them.
  const size_t repaired_before = result->repaired.size();
  absl::Status status = RepairObjectFiles(attempt, damage, result);
  if (const absl::Status by_inventory = RepairByInventory(&attempt, result); !by_inventory.ok()) {
    return status.ok() ? by_inventory : status;
  }
  const auto has_other_refs = [&](const PeerListing& peer) {
    return peer.files.at(kRefsItem) != attempt.own.files.at(kRefsItem);
  };
  // The digest covers peeled ids, which were unknown for a tag whose object was damaged.
  if (status.ok() && result->repaired.size() > repaired_before &&
      absl::c_any_of(attempt.peers, has_other_refs)) {
    return absl::AbortedError("objects were repaired after the refs had been compared");
  }
  status.Update(RepairPlainFiles(attempt, result));
  status.Update(RepairDirectories(attempt, !damage.empty() || !result->repaired.empty()));
  return status;
}

absl::Status PeerRepair::RepairDirectories(const Attempt& attempt, bool is_damaged) {
  std::vector<DirectoryNames> peers;
  for (const PeerListing& peer : attempt.peers) {
    if (peer.is_undamaged && peer.directories.ok()) peers.push_back(*peer.directories);
  }
  const RepositoryId& id = attempt.state->id();
  {
    const storage::MutexLock latch(attempt.state->latch());
    REPOTXN_ASSIGN_OR_RETURN(const DirectoryNames own, ListOrdinaryDirectories(*fs_, id));
    const DirectoryNames wanted = VoteOnDirectories(own, peers, attempt.majority, is_damaged);
    if (wanted == own) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(CheckUnchanged(attempt));
    REPOTXN_RETURN_IF_ERROR(ChangeDirectories(*fs_, id, own, wanted));
  }
  snapshots_->Invalidate(id);
  return absl::OkStatus();
}

absl::StatusOr<PeerRepair::PeerListing> PeerRepair::AskForListing(const wal::NodeName& node,
                                                                  const Attempt& attempt) {
  PeerListing listing;
  listing.node = node;
  auto reader = CopyStreamReader::OfRows([&](absl::string_view name, absl::string_view digest) {
    listing.files.emplace(name, digest);
    return attempt.state->directory().Child(name).status();
  });
  std::string header(attempt.state->id().bytes());
  wal::Append64(attempt.own.lsn.value(), &header);
  const wal::ByteSink feed = [&](absl::string_view bytes) { return reader.Feed(bytes); };
  REPOTXN_ASSIGN_OR_RETURN(const std::string answer, link_->Call(node, kScrubListMethod, header, {},
                                                                 feed, kScrubTransferTimeout));
  REPOTXN_RETURN_IF_ERROR(reader.Finish());
  if (!listing.files.contains(kRefsItem)) {
    return absl::DataLossError("invalid response: expected a digest of the refs");
  }
  listing.directories = AskForDirectories(link_, node, attempt.state->id());
  listing.is_undamaged = absl::StartsWith(answer, "1");
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition theirs,
                           wal::DecodeReplicaPosition(absl::ClippedSubstr(answer, 1)));

  // After the sequencer was restored, nodes can have different logs. That is not damage: the
  // minority may hold acknowledged commits, and an operator has to choose.
  REPOTXN_RETURN_IF_ERROR(source_.CatchUp(theirs.lsn));
  wal::LogPosition ours = publisher_->committed_position();
  if (ours.lsn != theirs.lsn) {
    REPOTXN_ASSIGN_OR_RETURN(ours.chain, replica_->log()->ChainAt(theirs.lsn));
  }
  if (ours.chain == theirs.chain) return listing;
  return absl::FailedPreconditionError(absl::StrCat("node ", node.text(), " has a different log"));
}

absl::Status PeerRepair::RepairObjectFiles(const Attempt& attempt,
                                           const std::vector<FileDamage>& damage, Result* result) {
  REPOTXN_ASSIGN_OR_RETURN(std::vector<std::string> names,
                           FindMissingObjectFiles(attempt, !damage.empty()));
  for (const FileDamage& one : damage) {
    if (objects::IsObjectFile(one.file) && attempt.own.files.contains(one.file))
      names.push_back(one.file);
  }
  // Git takes a pack for complete when it sees the index.
  absl::c_stable_partition(names, [](const std::string& name) {
    return objects::ClassifyPath(name).kind != objects::PathKind::kPackIndex;
  });
  absl::Status status;
  for (const std::string& name : names) {
    if (inspector_->IsRemoved(attempt.state->id(), name)) continue;
    const absl::Status restored = RestoreObjectFile(attempt, name);
    status.Update(restored);
    if (restored.ok()) {
      result->repaired.push_back(name);
    } else if (!absl::IsAborted(restored) && !NamesFile(damage, name)) {
      result->differences.push_back(MakeDamage(DamageKind::kMissing, name));
    }
  }
  if (std::ssize(attempt.peers) < attempt.majority) return status;
  // A pack is never removed by vote: it may be the last copy.
  for (const auto& [name, digest] : attempt.own.files) {
    if (objects::IsObjectFile(name) &&
        objects::ClassifyPath(name).kind == objects::PathKind::kPack &&
        attempt.PeersWith(name) == 0 && !inspector_->IsRemoved(attempt.state->id(), name)) {
      result->differences.push_back({name, "no other node has this pack"});
    }
  }
  return status;
}

absl::StatusOr<std::vector<std::string>> PeerRepair::FindMissingObjectFiles(const Attempt& attempt,
                                                                            bool is_damaged) {
  std::set<std::string> absent;
  for (const PeerListing& peer : attempt.peers) {
    for (const auto& [name, digest] : peer.files) {
      if (objects::IsObjectFile(name) && !attempt.own.files.contains(name)) absent.insert(name);
    }
  }
  // The node that packs the loose objects drops all of its own, without a log entry.
  const bool keeps_loose = absl::c_any_of(attempt.own.files, [](const auto& file) {
    return objects::LooseObjectOfFile(file.first).has_value();
  });
  const auto lookup = attempt.state->Objects();
  std::vector<std::string> missing;
  for (const std::string& name : absent) {
    if (!is_damaged && attempt.PeersWith(name) < attempt.majority) continue;
    if (const auto oid = objects::LooseObjectOfFile(name); oid && lookup.ok()) {
      if (!keeps_loose || (*lookup)->Exists(*oid).value_or(false)) continue;
    }
    // It may have come with the entries that this node has applied since its inventory.
    const auto info = fs_->Stat(attempt.state->directory() / name);
    if (!info.ok() && !IndicatesDamage(info.status())) return info.status();
    if (!info.ok() || info->kind != storage::FileKind::kRegular) missing.push_back(name);
  }
  return missing;
}

absl::Status PeerRepair::RestoreObjectFile(const Attempt& attempt, const std::string& name) {
  RepositoryState* const state = attempt.state.get();
  const storage::StorePath target = state->directory() / name;
  const storage::StorePath fetched = attempt.scratch / "object";
  const auto inode = [&] { return fs_->Stat(target).value_or(storage::FileInfo()).inode; };
  const uint64_t inode_before = inode();
  absl::Status status = absl::UnavailableError(absl::StrCat("no reachable node has ", name));
  for (const PeerListing& peer : attempt.peers) {
    if (!status.ok() && peer.files.contains(name)) status = Fetch(attempt, peer, name, fetched);
  }
  REPOTXN_RETURN_IF_ERROR(status);
  const storage::MutexLock latch(state->latch());
  REPOTXN_RETURN_IF_ERROR(state->CheckNotPurged());
  if (inode() != inode_before || inspector_->IsRemoved(state->id(), name)) {
    return absl::AbortedError("a commit replaced the file during its repair");
  }
  const absl::Cleanup reopen = [state] { state->DropObjectLookup(); };
  return InstallRepairedFile(*fs_, fetched, target);
}

absl::Status PeerRepair::RepairByInventory(Attempt* attempt, Result* result) {
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, attempt->state->Inventory());
  if (!inventory) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(auto damage, inspector_->Scan(attempt->state->id(), ScanDepth::kNames));
  const auto is_in_refs = [&](const FileDamage& one) {
    return refs::MayBeRefStorage(one.file) && inventory->Find(one.file) == nullptr;
  };
  // A ref whose object is missing looks damaged too, and is right.
  const auto is_in_objects = [](const FileDamage& one) { return IsPackItem(one.file); };
  REPOTXN_ASSIGN_OR_RETURN(const auto differences, attempt->state->CompareWithInventory());
  const std::string& own_refs = attempt->own.files.at(kRefsItem);
  const auto has_own_refs = [&](const PeerListing& peer) {
    return peer.files.at(kRefsItem) == own_refs;
  };
  const bool has_objects = result->repaired.empty() && absl::c_none_of(damage, is_in_objects);
  absl::Status status;
  if (absl::c_any_of(differences, is_in_refs) || own_refs == kUnreadableItem ||
      (absl::c_any_of(damage, is_in_refs) && absl::c_none_of(damage, is_in_objects))) {
    status = RestoreRefs(*attempt, result);
  } else if (has_objects && std::ssize(attempt->peers) >= attempt->majority &&
             absl::c_none_of(attempt->peers, has_own_refs) && CheckUnchanged(*attempt).ok()) {
    // The digest leaves out peeled ids, so only the other nodes can show that one is lost.
    status = RestoreRefs(*attempt, result);
    // If no other node agrees with the inventory, this one is not the one to be repaired.
    if (absl::IsUnavailable(status)) status = absl::OkStatus();
  }
  for (const auto& [name, item] : inventory->items()) {
    if (IsPackItem(name)) continue;
    // The listing has read the large files too. One that has changed since is left to
    // RestoreItem().
    const auto own = attempt->own.files.find(name);
    if (own == attempt->own.files.end() || own->second != item.sha256() ||
        NamesFile(damage, name)) {
      const absl::StatusOr<bool> restored = RestoreItem(*attempt, name);
      status.Update(restored.status());
      if (restored.value_or(false)) result->repaired.push_back(name);
    }
    attempt->own.files.erase(name);
    for (PeerListing& peer : attempt->peers) peer.files.erase(name);
  }
  attempt->own.files[kRefsItem] = "";
  for (PeerListing& peer : attempt->peers) peer.files[kRefsItem] = "";
  return status;
}

absl::StatusOr<bool> PeerRepair::RestoreItem(const Attempt& attempt, const std::string& name) {
  RepositoryState* const state = attempt.state.get();
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, state->directory().Child(name));
  bool is_executable = false;
  // Nothing if the file is right, or is about to be written or removed.
  const auto needed_digest = [&]() -> std::optional<std::string> {
    state->latch()->AssertHeld();
    const std::optional<ExpectedDirectory> expected = state->Expected();
    const InventoryItem* const item = expected ? expected->inventory.Find(name) : nullptr;
    if (item == nullptr || expected->unwritten_files.contains(name)) return std::nullopt;
    const uint32_t mode = fs_->Stat(target).value_or(storage::FileInfo()).mode;
    is_executable = item->is_executable;
    if ((!is_executable || IsExecutable(mode)) &&
        Sha256OfFile(*fs_, target).value_or("") == item->sha256()) {
      return std::nullopt;
    }
    return std::string(item->sha256());
  };
  std::optional<std::string> digest;
  {
    const storage::MutexLock latch(state->latch());
    digest = needed_digest();
  }
  if (!digest) return false;
  const storage::StorePath fetched = attempt.scratch / "item";
  absl::Status status = absl::UnavailableError(absl::StrCat("no reachable node has ", name));
  for (const PeerListing& peer : attempt.peers) {
    const auto theirs = peer.files.find(name);
    if (status.ok() || theirs == peer.files.end() || theirs->second != *digest) continue;
    status = Fetch(attempt, peer, name, fetched);
  }
  REPOTXN_RETURN_IF_ERROR(status);
  {
    const storage::MutexLock latch(state->latch());
    REPOTXN_RETURN_IF_ERROR(state->CheckNotPurged());
    if (needed_digest() != digest)
      return absl::AbortedError("a commit replaced the file during its repair");
    // The other node may have lost the bit too.
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(fetched));
    if (is_executable && !IsExecutable(info.mode))
      REPOTXN_RETURN_IF_ERROR(fs_->SetPermissions(fetched, info.mode | 0111));
    if (attempt.own.files.contains(name)) REPOTXN_RETURN_IF_ERROR(KeepFiles(attempt, {name}));
    REPOTXN_RETURN_IF_ERROR(InstallRepairedFile(*fs_, fetched, target));
  }
  snapshots_->Invalidate(state->id());
  return true;
}

absl::Status PeerRepair::RestoreRefs(const Attempt& attempt, Result* result) {
  absl::Status failure;
  const auto try_peer = [&](const PeerListing& peer, bool must_match) {
    const absl::StatusOr<bool> installed = [&]() -> absl::StatusOr<bool> {
      REPOTXN_ASSIGN_OR_RETURN(const std::string content, FetchNewestRefs(attempt, peer));
      REPOTXN_RETURN_IF_ERROR(source_.CatchUpWithLog());
      return InstallRefs(attempt, content, must_match);
    }();
    failure.Update(installed.status());
    if (!installed.value_or(false)) return false;
    snapshots_->Invalidate(attempt.state->id());
    result->repaired.emplace_back(kRefsItem);
    return true;
  };
  std::map<std::string, int64_t> votes = {{attempt.own.files.at(kRefsItem), attempt.own_vote}};
  for (const PeerListing& peer : attempt.peers) {
    if (peer.files.at(kRefsItem) == kUnreadableItem) continue;
    if (try_peer(peer, /*must_match=*/true)) return absl::OkStatus();
    ++votes[peer.files.at(kRefsItem)];
  }
  REPOTXN_RETURN_IF_ERROR(failure);
  votes.erase(kUnreadableItem);
  // A replica that has not answered may be the one that is right, and so may this one.
  REPOTXN_ASSIGN_OR_RETURN(const auto differences, attempt.state->CompareWithInventory());
  const auto is_in_refs = [](const FileDamage& one) { return refs::MayBeRefStorage(one.file); };
  if (replica_->log()->is_owner() && std::ssize(attempt.peers) == attempt.other_replicas &&
      absl::c_any_of(differences, is_in_refs) && CheckUnchanged(attempt).ok()) {
    if (votes[attempt.own.files.at(kRefsItem)] >= attempt.majority) {
      storage::LogWarning(absl::StrCat("no node has the refs of the inventory of repository ",
                                       attempt.state->id().ToHex(),
                                       "; taking those of the majority"));
      return keeper_->Accept(attempt.state->id(), Accepted::kRefs).status();
    }
    for (const PeerListing& peer : attempt.peers) {
      if (votes[peer.files.at(kRefsItem)] < attempt.majority) continue;
      if (try_peer(peer, /*must_match=*/false)) return absl::AbortedError("refs were replaced");
    }
  }
  return absl::UnavailableError("no reachable node has the refs of the inventory");
}

absl::StatusOr<bool> PeerRepair::InstallRefs(const Attempt& attempt, absl::string_view content,
                                             bool must_match) {
  RepositoryState* const state = attempt.state.get();
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, BackendOfRefContent(content));
  std::map<std::string, refs::RefValue> values;
  REPOTXN_RETURN_IF_ERROR(VisitRefContent(content, state->format(),
                                          [&](absl::string_view name, const refs::RefValue& value) {
                                            values.emplace_hint(values.end(), name, value);
                                          }));
  const storage::MutexLock latch(state->latch());
  REPOTXN_RETURN_IF_ERROR(state->CheckNotPurged());
  const ScopedSnapshot snapshot(registry_);
  // What this cannot write stays in memory, and is written after the repair.
  const absl::Status written =
      inspector_->materializer()->MaterializeRepository(state, snapshot.lsn());
  if (!written.ok()) {
    storage::LogInfo(absl::StrCat("repairing refs that cannot be written: ", written.message()));
  }
  // The peer may have had the refs in the format from before a migration.
  if (state->RefFormatChangedAfter(attempt.own.lsn))
    return absl::AbortedError("ref format has changed");
  for (auto& [name, value] : state->RefVersionsAt(snapshot.lsn())) values[name] = std::move(value);
  const std::optional<ExpectedDirectory> expected = state->Expected();
  if (!expected) return false;
  refs::RefDigest digest;
  for (const auto& [name, value] : values) digest.Replace(name, {}, value);
  for (const auto& [name, value] : expected->unwritten_refs)
    digest.Replace(name, values[name], value);
  if (must_match && digest != expected->inventory.refs) return false;

  REPOTXN_ASSIGN_OR_RETURN(
      std::vector<std::string> kept,
      ListRepositoryFiles(*fs_, state->directory(), [](absl::string_view) { return false; }));
  std::erase_if(kept, [](const std::string& name) { return !refs::MayBeRefStorage(name); });
  REPOTXN_RETURN_IF_ERROR(KeepFiles(attempt, kept));
  absl::Status status = inspector_->materializer()->ReplaceRefs(state, *backend, [&](auto add) {
    for (const auto& [name, value] : values) {
      if (!value.is_absent()) add(name, value);
    }
    return absl::OkStatus();
  });
  status.Update(inspector_->materializer()->ReloadRefs(state));
  REPOTXN_RETURN_IF_ERROR(status);
  return true;
}

absl::Status PeerRepair::RepairPlainFiles(const Attempt& attempt, Result* result) {
  REPOTXN_ASSIGN_OR_RETURN(const auto damage,
                           inspector_->Scan(attempt.state->id(), ScanDepth::kNames));
  const auto agrees = [&](const PeerListing& peer) {
    return DifferentPlainFiles(attempt.own.files, peer.files).empty();
  };
  // Unanimity needs no votes. Otherwise two nodes with a dispute would wait for each other.
  if (attempt.VotesFor(attempt.own.files) + attempt.own_vote >= attempt.majority ||
      absl::c_count_if(attempt.peers, agrees) == attempt.other_replicas)
    return Disputes(fs_).Remove(attempt.state->id());
  REPOTXN_RETURN_IF_ERROR(CheckUnchanged(attempt));

  const PeerListing* source = nullptr;
  int64_t votes = 0;
  int64_t voters = 0;
  for (const PeerListing& peer : attempt.peers) {
    if (!peer.is_undamaged) continue;
    ++voters;
    // In a dispute, the side to report is the one that this node did not copy.
    if (const int64_t count = attempt.VotesFor(peer.files);
        count > votes || (attempt.is_disputed && count == votes && !agrees(peer))) {
      source = &peer;
      votes = count;
    }
  }
  if (source == nullptr) return absl::UnavailableError("no reachable node has an undamaged copy");

  const std::string node(source->node.text());
  std::vector<std::string> names;
  for (const std::string& name : DifferentPlainFiles(attempt.own.files, source->files)) {
    const bool is_known_bad =
        votes == voters && attempt.IsKnownBad(damage, name) && source->files.contains(name);
    if (votes >= attempt.majority || is_known_bad) {
      names.push_back(name);
    } else {
      result->differences.push_back(
          MakeDamage(DamageKind::kDiffersFromPeer, name, node + ", and there is no majority"));
    }
  }
  if (names.empty()) return absl::UnavailableError("no majority of the nodes has the same files");
  // All refs come from a minority, not only the damaged ones. That must not give it another vote.
  if (votes < attempt.majority && absl::c_linear_search(names, kRefsItem)) {
    REPOTXN_RETURN_IF_ERROR(Disputes(fs_).Add(attempt.state->id()));
  }
  absl::Status replaced = ReplacePlainFiles(attempt, *source, names);
  snapshots_->Invalidate(attempt.state->id());
  for (const std::string& name : names) {
    if (replaced.ok()) {
      result->repaired.push_back(name);
    } else {
      result->differences.push_back(MakeDamage(DamageKind::kDiffersFromPeer, name, node));
    }
  }
  if (!replaced.ok() || votes < attempt.majority) return replaced;
  return Disputes(fs_).Remove(attempt.state->id());
}

absl::Status PeerRepair::ReplacePlainFiles(const Attempt& attempt, const PeerListing& source,
                                           std::vector<std::string> names) {
  RepositoryState* const state = attempt.state.get();
  std::string content;
  const refs::RefBackend* backend = nullptr;  // Set if all refs are replaced.
  if (absl::c_linear_search(names, kRefsItem)) {
    REPOTXN_ASSIGN_OR_RETURN(content, FetchRefs(attempt, source));
    REPOTXN_ASSIGN_OR_RETURN(backend, BackendOfRefContent(content));
    // Rewriting the refs clears the directories of all backends, ordinary files included.
    std::erase_if(names, refs::MayBeRefStorage);
    for (const auto& [name, digest] : source.files) {
      if (refs::RefBackend::OwnerOf(name) != nullptr) names.push_back(name);
    }
  }
  for (const std::string& name : names) {
    if (source.files.contains(name))
      REPOTXN_RETURN_IF_ERROR(Fetch(attempt, source, name, attempt.scratch / "plain" / name));
  }
  const auto replace = [&]() -> absl::Status {
    state->latch()->AssertHeld();
    REPOTXN_ASSIGN_OR_RETURN(
        std::vector<std::string> kept,
        ListRepositoryFiles(*fs_, state->directory(), [](absl::string_view) { return false; }));
    std::erase_if(kept, [&](const std::string& name) {
      return !(backend != nullptr && refs::MayBeRefStorage(name)) &&
             !absl::c_linear_search(names, name);
    });
    // The majority can be wrong, so the files that it replaces are kept.
    REPOTXN_RETURN_IF_ERROR(KeepFiles(attempt, kept));
    for (const std::string& name : names) {
      if (!attempt.own.files.contains(name) || source.files.contains(name)) continue;
      const storage::StorePath path = state->directory() / name;
      REPOTXN_RETURN_IF_ERROR(fs_->Remove(path));
      REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(path.Parent()));
    }
    for (const absl::string_view directory : {"objects/info", "objects/pack"}) {
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, state->directory() / directory));
    }
    if (backend != nullptr) {
      REPOTXN_RETURN_IF_ERROR(inspector_->materializer()->ReplaceRefs(
          state, *backend,
          [&](auto add) { return VisitRefContent(content, state->format(), add); }));
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto* present,
                             refs::RefBackend::Detect(*fs_, state->directory()));
    for (const absl::string_view directory : present->traits().directories) {
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, state->directory() / directory));
    }
    for (const std::string& name : names) {
      if (!source.files.contains(name)) continue;
      REPOTXN_RETURN_IF_ERROR(
          InstallRepairedFile(*fs_, attempt.scratch / "plain" / name, state->directory() / name));
    }
    return absl::OkStatus();
  };
  const storage::MutexLock latch(state->latch());
  REPOTXN_RETURN_IF_ERROR(CheckUnchanged(attempt));
  absl::Status status = replace();
  state->DropObjectLookup();
  status.Update(inspector_->materializer()->ReloadRefs(state));
  return status;
}

absl::Status PeerRepair::KeepFiles(const Attempt& attempt, const std::vector<std::string>& names) {
  const storage::StorePath kept =
      layout::LostFound() / absl::StrCat("repair-", attempt.state->id().ToHex(), "-",
                                         absl::ToUnixMicros(clock_->Now()), "-", attempts_.load());
  std::map<std::string, storage::StorePath> last_by_directory;
  for (const std::string& name : names) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath backup, kept.Child(name));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, backup.Parent()));
    REPOTXN_RETURN_IF_ERROR(fs_->Link(attempt.state->directory() / name, backup));
    last_by_directory.insert_or_assign(backup.Parent().text(), backup);
  }
  for (const auto& [directory, backup] : last_by_directory) {
    REPOTXN_RETURN_IF_ERROR(SyncAncestors(*fs_, backup));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> PeerRepair::FetchNewestRefs(const Attempt& attempt,
                                                        const PeerListing& peer) {
  std::string content;
  const wal::ByteSink append = [&](absl::string_view bytes) {
    absl::StrAppend(&content, bytes);
    return attempt.pacer(0);
  };
  REPOTXN_RETURN_IF_ERROR(link_
                              ->Call(peer.node, kScrubRefsMethod, attempt.state->id().bytes(), {},
                                     append, kScrubTransferTimeout)
                              .status());
  return content;
}

absl::StatusOr<std::string> PeerRepair::FetchRefs(const Attempt& attempt, const PeerListing& peer) {
  REPOTXN_ASSIGN_OR_RETURN(std::string content, FetchNewestRefs(attempt, peer));
  if (storage::Sha256(content) == peer.files.at(kRefsItem)) return content;
  return absl::AbortedError("refs changed on the other node");
}

absl::Status PeerRepair::CheckUnchanged(const Attempt& attempt) {
  REPOTXN_RETURN_IF_ERROR(attempt.state->CheckNotPurged());
  REPOTXN_ASSIGN_OR_RETURN(const auto alternates, inspector_->AlternatesOf(attempt.state->id()));
  if (attempt.state->changed_lsn() <= attempt.own.lsn && alternates == attempt.alternates)
    return absl::OkStatus();
  return absl::AbortedError("repository changed while the nodes were compared");
}

absl::Status PeerRepair::Fetch(const Attempt& attempt, const PeerListing& peer,
                               const std::string& name, const storage::StorePath& to) {
  REPOTXN_DCHECK(peer.files.contains(name));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, to.Parent()));
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, to));
  REPOTXN_ASSIGN_OR_RETURN(const auto file, fs_->OpenForWrite(to, storage::OpenMode::kCreateNew));
  const wal::ByteSink append = [&](absl::string_view bytes) -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(attempt.pacer(0));
    return file->Append(bytes);
  };
  const std::string header = absl::StrCat(attempt.state->id().bytes(), name);
  REPOTXN_ASSIGN_OR_RETURN(const std::string mode, link_->Call(peer.node, kScrubReadMethod, header,
                                                               {}, append, kScrubTransferTimeout));
  if (mode.size() != 4) return absl::DataLossError("invalid response: expected a file mode");
  REPOTXN_RETURN_IF_ERROR(fs_->SetPermissions(to, wal::Load32(mode, 0) & 0777));
  REPOTXN_RETURN_IF_ERROR(file->Sync());
  REPOTXN_RETURN_IF_ERROR(file->Close());
  REPOTXN_ASSIGN_OR_RETURN(const auto inventory, attempt.state->Inventory());
  const InventoryItem* const item = inventory && IsPackItem(name) ? inventory->Find(name) : nullptr;
  if (item == nullptr && objects::IsObjectFile(name))
    return objects::VerifyObjectFile(*fs_, to, name, [&](int64_t) { return attempt.pacer(0); });
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, Sha256OfFile(*fs_, to));
  if (item != nullptr) {
    if (digest == item->sha256()) return absl::OkStatus();
    return absl::DataLossError(absl::StrCat(name, " is damaged on node ", peer.node.text()));
  }
  return digest == peer.files.at(name) ? absl::OkStatus()
                                       : absl::AbortedError("file changed on the other node");
}

}  // namespace repotxn::txn
