#include "services/repair/peer_repair.h"

#include <functional>
#include <map>
#include <set>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "objects/read/object_lookup.h"
#include "refs/ref_storage.h"
#include "services/repair/directory_vote.h"
#include "services/repair/peer_copies.h"
#include "services/scan/disputes.h"
#include "services/scan/ref_content.h"
#include "storage/base/checksum.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/disk/leftovers.h"
#include "txn/format/damage.h"
#include "txn/format/layout.h"
#include "txn/state/file_hold.h"
#include "txn/state/inventory_check.h"

namespace repotxn::txn {
namespace {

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

absl::Status InstallRepairedFile(storage::FileSystem& fs, const storage::StorePath& from,
                                 const storage::StorePath& to) {
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, to.Parent()));
  const auto obstacle = fs.Stat(to);
  if (obstacle.ok() && obstacle->kind == storage::FileKind::kDirectory)
    REPOTXN_RETURN_IF_ERROR(fs.RemoveDirectory(to));
  REPOTXN_RETURN_IF_ERROR(fs.Rename(from, to));
  return storage::SyncWithAncestors(fs, to.Parent());
}

struct RepairQuorum {
  int64_t majority = 0;
  int64_t own_vote = 0;  // Zero unless this node is a replica without a dispute.
  int64_t other_replicas = 0;
  bool is_disputed = false;
};

// One comparison of a repository's files with those of the other nodes, and its repairs.
class RepairAttempt {
 public:
  RepairAttempt(const PeerRepair::Parts& parts, RepairSource* source, RepositoryState* state,
                const RepairQuorum& quorum, uint64_t number, const objects::ReadPacer& pacer,
                PeerRepair::Result* result)
      : parts_(parts),
        source_(*source),
        state_(state),
        quorum_(quorum),
        number_(number),
        result_(*result),
        copies_(fs_, parts.link, state, pacer) {}

  // Compares with the `reachable` nodes. `damage` is what this node has found by itself.
  absl::Status Run(const std::vector<wal::NodeName>& reachable,
                   const std::vector<FileDamage>& damage) {
    const absl::Cleanup finish = [&] { RemoveTemporary(*fs_, scratch_, parts_.root->leftovers()); };
    REPOTXN_ASSIGN_OR_RETURN(alternates_, inspector_->AlternatesOf(id_));
    REPOTXN_ASSIGN_OR_RETURN(own_, inspector_->TakeExactInventory(state_));
    absl::Status refusal;
    for (const wal::NodeName& node : reachable)
      refusal.Update(copies_.Add(node, own_.lsn,
                                 std::bind_front(&RepairAttempt::CheckHasSameLog, this, node)));
    if (peers_.empty()) return refusal;
    // A directory may show the work of an entry that its node has not published yet.
    REPOTXN_RETURN_IF_ERROR(source_.CatchUpWithLog());
    REPOTXN_RETURN_IF_ERROR(inspector_->RowOf(id_).status());

    // Objects first, since refs need them.
    const size_t repaired_before = result_.repaired.size();
    absl::Status status = RepairObjectFiles(damage);
    if (const absl::Status by_inventory = RepairByInventory(); !by_inventory.ok()) {
      return status.ok() ? by_inventory : status;
    }
    const auto has_other_refs = [&](const PeerListing& peer) {
      return peer.files.at(kRefsItem) != own_.files.at(kRefsItem);
    };
    // The digest covers peeled ids, which were unknown for a tag whose object was damaged.
    if (status.ok() && result_.repaired.size() > repaired_before &&
        absl::c_any_of(peers_, has_other_refs)) {
      return absl::AbortedError("objects were repaired after the refs had been compared");
    }
    status.Update(RepairPlainFiles());
    status.Update(RepairDirectories(!damage.empty() || !result_.repaired.empty()));
    return status;
  }

 private:
  bool IsKnownBad(const std::vector<FileDamage>& damage, const std::string& name) const {
    if (name != kRefsItem) return NamesFile(damage, name);
    return own_.files.at(name) == kUnreadableItem ||
           absl::c_any_of(damage, [&](const FileDamage& one) {
             return refs::MayBeRefStorage(one.file) && !own_.files.contains(one.file);
           });
  }

  int64_t VotesFor(const Inventory& files) const {
    return absl::c_count_if(peers_, [&](const PeerListing& peer) {
      return peer.is_undamaged && DifferentPlainFiles(peer.files, files).empty();
    });
  }

  absl::Status RepairDirectories(bool is_damaged) {
    std::vector<DirectoryNames> peers;
    for (const PeerListing& peer : peers_) {
      if (peer.is_undamaged && peer.directories.ok()) peers.push_back(*peer.directories);
    }
    {
      const storage::MutexLock latch(state_->latch());
      REPOTXN_ASSIGN_OR_RETURN(const DirectoryNames own, ListOrdinaryDirectories(*fs_, id_));
      const DirectoryNames wanted = VoteOnDirectories(own, peers, quorum_.majority, is_damaged);
      if (wanted == own) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(CheckUnchanged());
      REPOTXN_RETURN_IF_ERROR(ChangeDirectories(*fs_, id_, own, wanted));
    }
    parts_.snapshots->Invalidate();
    return absl::OkStatus();
  }

  absl::Status CheckHasSameLog(const wal::NodeName& node, const wal::LogPosition& theirs) {
    // After the sequencer was restored, nodes can have different logs. That is not damage: the
    // minority may hold acknowledged commits, and an operator has to choose.
    REPOTXN_RETURN_IF_ERROR(source_.CatchUp(theirs.lsn));
    wal::LogPosition ours = inspector_->state()->publisher()->committed_position();
    if (ours.lsn != theirs.lsn) {
      REPOTXN_ASSIGN_OR_RETURN(ours.chain, parts_.replica->log()->ChainAt(theirs.lsn));
    }
    if (ours.chain == theirs.chain) return absl::OkStatus();
    return absl::FailedPreconditionError(
        absl::StrCat("node ", node.text(), " has a different log"));
  }

  absl::Status RepairObjectFiles(const std::vector<FileDamage>& damage) {
    REPOTXN_ASSIGN_OR_RETURN(std::vector<std::string> names,
                             FindMissingObjectFiles(!damage.empty()));
    for (const FileDamage& one : damage) {
      if (objects::IsObjectFile(one.file) && own_.files.contains(one.file))
        names.push_back(one.file);
    }
    // Git takes a pack for complete when it sees the index.
    absl::c_stable_partition(names, [](const std::string& name) {
      return objects::ClassifyPath(name).kind != objects::PathKind::kPackIndex;
    });
    absl::Status status;
    for (const std::string& name : names) {
      if (inspector_->IsRemoved(id_, name)) continue;
      const absl::Status restored = RestoreObjectFile(name);
      status.Update(restored);
      if (restored.ok()) {
        result_.repaired.push_back(name);
      } else if (!absl::IsAborted(restored) && !NamesFile(damage, name)) {
        result_.differences.push_back(MakeDamage(DamageKind::kMissing, name));
      }
    }
    if (std::ssize(peers_) < quorum_.majority) return status;
    // A pack is never removed by vote: it may be the last copy.
    for (const auto& [name, digest] : own_.files) {
      if (objects::IsObjectFile(name) &&
          objects::ClassifyPath(name).kind == objects::PathKind::kPack &&
          copies_.CountWith(name) == 0 && !inspector_->IsRemoved(id_, name)) {
        result_.differences.push_back({name, "no other node has this pack"});
      }
    }
    return status;
  }

  absl::StatusOr<std::vector<std::string>> FindMissingObjectFiles(bool is_damaged) {
    std::set<std::string> absent;
    for (const PeerListing& peer : peers_) {
      for (const auto& [name, digest] : peer.files) {
        if (objects::IsObjectFile(name) && !own_.files.contains(name)) absent.insert(name);
      }
    }
    // The node that packs the loose objects drops all of its own, without a log entry.
    const bool keeps_loose = absl::c_any_of(own_.files, [](const auto& file) {
      return objects::LooseObjectOfFile(file.first).has_value();
    });
    // Without the directory, the loose objects were lost and not dropped.
    const bool has_directory = fs_->Stat(state_->directory() / "objects").ok();
    const auto lookup = state_->Objects();
    std::vector<std::string> missing;
    for (const std::string& name : absent) {
      if (!is_damaged && copies_.CountWith(name) < quorum_.majority) continue;
      if (const auto oid = objects::LooseObjectOfFile(name); oid && has_directory && lookup.ok()) {
        if (!keeps_loose || (*lookup)->Exists(*oid).value_or(false)) continue;
      }
      // It may have come with the entries that this node has applied since its inventory.
      const auto info = fs_->Stat(state_->directory() / name);
      if (!info.ok() && !IndicatesDamage(info.status())) return info.status();
      if (!info.ok() || info->kind != storage::FileKind::kRegular) missing.push_back(name);
    }
    return missing;
  }

  absl::Status RestoreObjectFile(const std::string& name) {
    const storage::StorePath target = state_->directory() / name;
    const storage::StorePath fetched = scratch_ / "object";
    const auto inode = [&] { return fs_->Stat(target).value_or(storage::FileInfo()).inode; };
    const uint64_t inode_before = inode();
    REPOTXN_RETURN_IF_ERROR(copies_.FetchFromAny(name, std::nullopt, fetched));
    const storage::MutexLock latch(state_->latch());
    REPOTXN_RETURN_IF_ERROR(state_->CheckNotPurged());
    if (inode() != inode_before || inspector_->IsRemoved(id_, name)) {
      return absl::AbortedError("a commit replaced the file during its repair");
    }
    const absl::Cleanup reopen = [this] { inspector_->state()->packs().Reload(state_->id()); };
    return InstallRepairedFile(*fs_, fetched, target);
  }

  // Repairs the refs and the ordinary files that the inventory describes, and takes them out of the
  // listings, so that no vote can overrule it.
  absl::Status RepairByInventory() {
    REPOTXN_ASSIGN_OR_RETURN(const auto inventory, state_->Inventory());
    if (!inventory) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(auto damage, inspector_->Scan(id_, ScanDepth::kNames));
    const auto is_in_refs = [&](const FileDamage& one) {
      return refs::MayBeRefStorage(one.file) && inventory->Find(one.file) == nullptr;
    };
    // A ref whose object is missing looks damaged too, and is right.
    const auto is_in_objects = [](const FileDamage& one) { return IsPackItem(one.file); };
    REPOTXN_ASSIGN_OR_RETURN(const auto differences, state_->CompareWithInventory());
    const std::string& own_refs = own_.files.at(kRefsItem);
    const auto has_own_refs = [&](const PeerListing& peer) {
      return peer.files.at(kRefsItem) == own_refs;
    };
    const bool has_objects = result_.repaired.empty() && absl::c_none_of(damage, is_in_objects);
    absl::Status status;
    if (absl::c_any_of(differences, is_in_refs) || own_refs == kUnreadableItem ||
        (absl::c_any_of(damage, is_in_refs) && absl::c_none_of(damage, is_in_objects))) {
      status = RestoreRefs();
    } else if (has_objects && std::ssize(peers_) >= quorum_.majority &&
               absl::c_none_of(peers_, has_own_refs) && CheckUnchanged().ok()) {
      // The digest leaves out peeled ids, so only the other nodes can show that one is lost.
      status = RestoreRefs();
      // If no other node agrees with the inventory, this one is not the one to be repaired.
      if (absl::IsUnavailable(status)) status = absl::OkStatus();
    }
    for (const auto& [name, item] : inventory->items()) {
      if (IsPackItem(name)) continue;
      // The listing has read the large files too. One that has changed since is left to
      // RestoreItem().
      const auto own = own_.files.find(name);
      if (own == own_.files.end() || own->second != item.sha256() || NamesFile(damage, name)) {
        const absl::StatusOr<bool> restored = RestoreItem(name);
        status.Update(restored.status());
        if (restored.value_or(false)) result_.repaired.push_back(name);
      }
      own_.files.erase(name);
      for (PeerListing& peer : peers_) peer.files.erase(name);
    }
    own_.files[kRefsItem] = "";
    for (PeerListing& peer : peers_) peer.files[kRefsItem] = "";
    return status;
  }

  // Returns whether the file needed it.
  absl::StatusOr<bool> RestoreItem(const std::string& name) {
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, state_->directory().Child(name));
    bool is_executable = false;
    // Nothing if the file is right, or is about to be written or removed.
    const auto needed_digest = [&]() -> std::optional<std::string> {
      state_->latch()->AssertHeld();
      const std::optional<ExpectedDirectory> expected = state_->Expected();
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
      const storage::MutexLock latch(state_->latch());
      digest = needed_digest();
    }
    if (!digest) return false;
    const storage::StorePath fetched = scratch_ / "item";
    REPOTXN_RETURN_IF_ERROR(copies_.FetchFromAny(name, digest, fetched));
    {
      const storage::MutexLock latch(state_->latch());
      REPOTXN_RETURN_IF_ERROR(state_->CheckNotPurged());
      if (needed_digest() != digest)
        return absl::AbortedError("a commit replaced the file during its repair");
      // The other node may have lost the bit too.
      REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs_->Stat(fetched));
      if (is_executable && !IsExecutable(info.mode))
        REPOTXN_RETURN_IF_ERROR(fs_->SetPermissions(fetched, info.mode | 0111));
      if (own_.files.contains(name)) REPOTXN_RETURN_IF_ERROR(KeepFiles({name}));
      REPOTXN_RETURN_IF_ERROR(InstallRepairedFile(*fs_, fetched, target));
    }
    parts_.snapshots->Invalidate();
    return true;
  }

  absl::Status RestoreRefs() {
    absl::Status failure;
    const auto try_peer = [&](const PeerListing& peer, bool must_match) {
      const absl::StatusOr<bool> installed = [&]() -> absl::StatusOr<bool> {
        REPOTXN_ASSIGN_OR_RETURN(const std::string content, copies_.FetchRefs(peer));
        REPOTXN_RETURN_IF_ERROR(source_.CatchUpWithLog());
        return InstallRefs(content, must_match);
      }();
      failure.Update(installed.status());
      if (!installed.value_or(false)) return false;
      parts_.snapshots->Invalidate();
      result_.repaired.emplace_back(kRefsItem);
      return true;
    };
    std::map<std::string, int64_t> votes = {{own_.files.at(kRefsItem), quorum_.own_vote}};
    for (const PeerListing& peer : peers_) {
      if (peer.files.at(kRefsItem) == kUnreadableItem) continue;
      if (try_peer(peer, /*must_match=*/true)) return absl::OkStatus();
      ++votes[peer.files.at(kRefsItem)];
    }
    REPOTXN_RETURN_IF_ERROR(failure);
    votes.erase(kUnreadableItem);
    // A replica that has not answered may be the one that is right, and so may this one.
    REPOTXN_ASSIGN_OR_RETURN(const auto differences, state_->CompareWithInventory());
    const auto is_in_refs = [](const FileDamage& one) { return refs::MayBeRefStorage(one.file); };
    if (parts_.replica->log()->is_owner() && std::ssize(peers_) == quorum_.other_replicas &&
        absl::c_any_of(differences, is_in_refs) && CheckUnchanged().ok()) {
      if (votes[own_.files.at(kRefsItem)] >= quorum_.majority) {
        storage::LogWarning(absl::StrCat("no node has the refs of the inventory of repository ",
                                         id_.ToHex(), "; taking those of the majority"));
        return parts_.keeper->Accept(id_, Accepted::kRefs).status();
      }
      for (const PeerListing& peer : peers_) {
        if (votes[peer.files.at(kRefsItem)] < quorum_.majority) continue;
        if (try_peer(peer, /*must_match=*/false)) return absl::AbortedError("refs were replaced");
      }
    }
    return absl::UnavailableError("no reachable node has the refs of the inventory");
  }

  // Replaces the refs by `content`, which a peer had at some time since the attempt began, and the
  // changes since then. Returns false, with nothing changed, if they `must_match` the inventory and
  // do not.
  absl::StatusOr<bool> InstallRefs(absl::string_view content, bool must_match) {
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend, BackendOfRefContent(content));
    std::map<std::string, refs::RefValue> values;
    REPOTXN_RETURN_IF_ERROR(VisitRefContent(
        content, state_->format(), [&](absl::string_view name, const refs::RefValue& value) {
          values.emplace_hint(values.end(), name, value);
        }));
    const storage::MutexLock latch(state_->latch());
    REPOTXN_RETURN_IF_ERROR(state_->CheckNotPurged());
    const ScopedSnapshot snapshot(parts_.inspector->state()->registry());
    // What this cannot write stays in memory, and is written after the repair.
    const absl::Status written =
        inspector_->materializer()->MaterializeRepository(state_, snapshot.lsn());
    if (!written.ok()) {
      storage::LogInfo(absl::StrCat("repairing refs that cannot be written: ", written.message()));
    }
    // The peer may have had the refs in the format from before a migration.
    if (state_->RefFormatChangedAfter(own_.lsn))
      return absl::AbortedError("ref format has changed");
    for (auto& [name, value] : state_->RefVersionsAt(snapshot.lsn()))
      values[name] = std::move(value);
    const std::optional<ExpectedDirectory> expected = state_->Expected();
    if (!expected) return false;
    refs::RefDigest digest;
    for (const auto& [name, value] : values) digest.Replace(name, {}, value);
    for (const auto& [name, value] : expected->unwritten_refs)
      digest.Replace(name, values[name], value);
    if (must_match && digest != expected->inventory.refs) return false;

    REPOTXN_RETURN_IF_ERROR(KeepFilesIf(refs::MayBeRefStorage));
    absl::Status status = inspector_->materializer()->ReplaceRefs(state_, *backend, [&](auto add) {
      for (const auto& [name, value] : values) {
        if (!value.is_absent()) add(name, value);
      }
      return absl::OkStatus();
    });
    status.Update(inspector_->materializer()->ReloadRefs(state_));
    REPOTXN_RETURN_IF_ERROR(status);
    return true;
  }

  absl::Status RepairPlainFiles() {
    REPOTXN_ASSIGN_OR_RETURN(const auto damage, inspector_->Scan(id_, ScanDepth::kNames));
    const auto agrees = [&](const PeerListing& peer) {
      return DifferentPlainFiles(own_.files, peer.files).empty();
    };
    // Unanimity needs no votes. Otherwise two nodes with a dispute would wait for each other.
    if (VotesFor(own_.files) + quorum_.own_vote >= quorum_.majority ||
        absl::c_count_if(peers_, agrees) == quorum_.other_replicas)
      return Disputes(fs_).Remove(id_);
    REPOTXN_RETURN_IF_ERROR(CheckUnchanged());

    const PeerListing* source = nullptr;
    int64_t votes = 0;
    int64_t voters = 0;
    for (const PeerListing& peer : peers_) {
      if (!peer.is_undamaged) continue;
      ++voters;
      // In a dispute, the side to report is the one that this node did not copy.
      if (const int64_t count = VotesFor(peer.files);
          count > votes || (quorum_.is_disputed && count == votes && !agrees(peer))) {
        source = &peer;
        votes = count;
      }
    }
    if (source == nullptr) return absl::UnavailableError("no reachable node has an undamaged copy");

    const std::string node(source->node.text());
    std::vector<std::string> names;
    for (const std::string& name : DifferentPlainFiles(own_.files, source->files)) {
      const bool is_known_bad =
          votes == voters && IsKnownBad(damage, name) && source->files.contains(name);
      if (votes >= quorum_.majority || is_known_bad) {
        names.push_back(name);
      } else {
        result_.differences.push_back(
            MakeDamage(DamageKind::kDiffersFromPeer, name, node + ", and there is no majority"));
      }
    }
    if (names.empty()) return absl::UnavailableError("no majority of the nodes has the same files");
    // All refs come from a minority, not only the damaged ones. That must not give it another vote.
    if (votes < quorum_.majority && absl::c_linear_search(names, kRefsItem)) {
      REPOTXN_RETURN_IF_ERROR(Disputes(fs_).Add(id_));
    }
    absl::Status replaced = ReplacePlainFiles(*source, names);
    parts_.snapshots->Invalidate();
    for (const std::string& name : names) {
      if (replaced.ok()) {
        result_.repaired.push_back(name);
      } else {
        result_.differences.push_back(MakeDamage(DamageKind::kDiffersFromPeer, name, node));
      }
    }
    if (!replaced.ok() || votes < quorum_.majority) return replaced;
    return Disputes(fs_).Remove(id_);
  }

  absl::Status ReplacePlainFiles(const PeerListing& source, std::vector<std::string> names) {
    std::string content;
    const refs::RefBackend* backend = nullptr;  // Set if all refs are replaced.
    if (absl::c_linear_search(names, kRefsItem)) {
      REPOTXN_ASSIGN_OR_RETURN(content, copies_.FetchRefs(source));
      if (storage::Sha256(content) != source.files.at(kRefsItem))
        return absl::AbortedError("refs changed on the other node");
      REPOTXN_ASSIGN_OR_RETURN(backend, BackendOfRefContent(content));
      // Rewriting the refs clears the directories of all backends, ordinary files included.
      std::erase_if(names, refs::MayBeRefStorage);
      for (const auto& [name, digest] : source.files) {
        if (refs::RefBackend::OwnerOf(name) != nullptr) names.push_back(name);
      }
    }
    for (const std::string& name : names) {
      if (source.files.contains(name))
        REPOTXN_RETURN_IF_ERROR(copies_.Fetch(source, name, scratch_ / "plain" / name));
    }
    const auto replace = [&]() -> absl::Status {
      state_->latch()->AssertHeld();
      // The majority can be wrong, so the files that it replaces are kept.
      REPOTXN_RETURN_IF_ERROR(KeepFilesIf([&](absl::string_view name) {
        return (backend != nullptr && refs::MayBeRefStorage(name)) ||
               absl::c_linear_search(names, name);
      }));
      for (const std::string& name : names) {
        if (!own_.files.contains(name) || source.files.contains(name)) continue;
        const storage::StorePath path = state_->directory() / name;
        REPOTXN_RETURN_IF_ERROR(fs_->Remove(path));
        REPOTXN_RETURN_IF_ERROR(fs_->SyncDirectory(path.Parent()));
      }
      for (const absl::string_view directory : {"objects/info", "objects/pack"}) {
        REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, state_->directory() / directory));
      }
      if (backend != nullptr) {
        REPOTXN_RETURN_IF_ERROR(inspector_->materializer()->ReplaceRefs(
            state_, *backend,
            [&](auto add) { return VisitRefContent(content, state_->format(), add); }));
      }
      REPOTXN_ASSIGN_OR_RETURN(const auto* present,
                               refs::RefBackend::Detect(*fs_, state_->directory()));
      for (const absl::string_view directory : present->traits().directories) {
        REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, state_->directory() / directory));
      }
      for (const std::string& name : names) {
        if (!source.files.contains(name)) continue;
        REPOTXN_RETURN_IF_ERROR(
            InstallRepairedFile(*fs_, scratch_ / "plain" / name, state_->directory() / name));
      }
      return absl::OkStatus();
    };
    const storage::MutexLock latch(state_->latch());
    REPOTXN_RETURN_IF_ERROR(CheckUnchanged());
    absl::Status status = replace();
    inspector_->state()->packs().Reload(state_->id());
    status.Update(inspector_->materializer()->ReloadRefs(state_));
    return status;
  }

  // Links the named files of the repository into lost-found/, durably.
  absl::Status KeepFiles(const std::vector<std::string>& names) {
    const storage::StorePath kept =
        layout::LostFound() / absl::StrCat("repair-", id_.ToHex(), "-",
                                           absl::ToUnixMicros(parts_.root->clock()->Now()), "-",
                                           number_);
    std::map<std::string, storage::StorePath> last_by_directory;
    for (const std::string& name : names) {
      REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath backup, kept.Child(name));
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, backup.Parent()));
      REPOTXN_RETURN_IF_ERROR(fs_->Link(state_->directory() / name, backup));
      last_by_directory.insert_or_assign(backup.Parent().text(), backup);
    }
    for (const auto& [directory, backup] : last_by_directory) {
      REPOTXN_RETURN_IF_ERROR(storage::SyncWithAncestors(*fs_, backup.Parent()));
    }
    return absl::OkStatus();
  }

  absl::Status KeepFilesIf(absl::FunctionRef<bool(absl::string_view)> is_kept) {
    REPOTXN_ASSIGN_OR_RETURN(
        std::vector<std::string> names,
        ListRepositoryFiles(*fs_, state_->directory(), [](absl::string_view) { return false; }));
    std::erase_if(names, [&](const std::string& name) { return !is_kept(name); });
    return KeepFiles(names);
  }

  // kAborted if a commit has changed the plain files since the attempt began.
  absl::Status CheckUnchanged() {
    REPOTXN_RETURN_IF_ERROR(state_->CheckNotPurged());
    REPOTXN_ASSIGN_OR_RETURN(const auto alternates, inspector_->AlternatesOf(id_));
    if (state_->changed_lsn() <= own_.lsn && alternates == alternates_) return absl::OkStatus();
    return absl::AbortedError("repository changed while the nodes were compared");
  }

  const PeerRepair::Parts& parts_;
  storage::FileSystem* const fs_ = parts_.root->file_system();
  RepositoryInspector* const inspector_ = parts_.inspector;
  RepairSource& source_;
  RepositoryState* const state_;
  const RepositoryId id_ = state_->id();
  const RepairQuorum quorum_;
  const uint64_t number_;
  const storage::StorePath scratch_ = layout::Staging() / absl::StrCat("repair-", number_);
  PeerRepair::Result& result_;
  RepositoryInspector::ExactInventory own_;
  std::vector<RepositoryId> alternates_;
  PeerCopies copies_;
  std::vector<PeerListing>& peers_ = copies_.all();
};

}  // namespace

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
  storage::FileSystem* const fs = parts_.root->file_system();
  wal::SequencedReplicator* const log = parts_.replica->log();
  std::optional<wal::ReplicaRecord> record = log->record();
  if (!record) {
    REPOTXN_ASSIGN_OR_RETURN(record, log->ReadRecord());
  }
  if (!record) return absl::UnavailableError("store has no replicas yet");
  RepairQuorum quorum;
  quorum.majority = static_cast<int64_t>(record->majority());
  quorum.own_vote = record->HasReplica(log->self()) ? 1 : 0;
  quorum.other_replicas = std::ssize(record->replicas) - quorum.own_vote;
  REPOTXN_ASSIGN_OR_RETURN(quorum.is_disputed, Disputes(fs).Contains(id));
  if (quorum.is_disputed && quorum.other_replicas > 0) quorum.own_vote = 0;

  // The usual case ends here, after two small calls and without a lock on any node.
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, source_.QuickDigest(id));
  const auto has_same_directories = [&](const wal::NodeName& node) {
    const absl::StatusOr<DirectoryNames> theirs = AskForDirectories(parts_.link, node, id);
    return !theirs.ok() || theirs == ListOrdinaryDirectories(*fs, id);
  };
  int64_t agreeing = quorum.own_vote;
  std::vector<wal::NodeName> reachable;
  for (const wal::NodeName& node : record->replicas) {
    if (node != log->self()) {
      REPOTXN_RETURN_IF_ERROR(pacer(0));
      const auto theirs =
          parts_.link->Call(node, kScrubDigestMethod, id.bytes(), {}, {}, kScrubDigestTimeout);
      if (theirs.ok()) reachable.push_back(node);
      if (theirs.ok() && *theirs == digest && has_same_directories(node)) ++agreeing;
    }
    if (damage.empty() && agreeing >= quorum.majority) return Disputes(fs).Remove(id);
  }
  if (reachable.empty()) return absl::UnavailableError("no other node is reachable");

  // A pack that is removed from now on keeps its record, so it cannot be mistaken for a lost one.
  // The versions of all refs that change from now on are kept too.
  const ScopedSnapshot snapshot(parts_.inspector->state()->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto state, parts_.inspector->Open(id));
  return RepairAttempt(parts_, &source_, state.get(), quorum, attempts_++, pacer, result)
      .Run(reachable, damage);
}

}  // namespace repotxn::txn
