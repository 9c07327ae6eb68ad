#include "services/replica/copy_files.h"

#include <algorithm>
#include <optional>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/format/derived_path.h"
#include "objects/format/git_path.h"
#include "objects/format/pack_index.h"
#include "objects/read/object_lookup.h"
#include "refs/ref_error.h"
#include "refs/ref_storage.h"
#include "services/replica/uploaded_bundles.h"
#include "services/scan/damage_scan.h"
#include "services/scan/disputes.h"
#include "services/scan/twin_packs.h"
#include "storage/base/errno_status.h"
#include "storage/fs/tree_walk.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/set_aside.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"
#include "txn/packs/evictable_file_system.h"

namespace repotxn::txn {
namespace {

bool IsPlainRepositoryFile(const RepositoryFile& file) {
  return !file.name.empty() && !objects::IsObjectFile(file.name);
}

bool IsPackOrLooseFile(absl::string_view name) {
  return objects::IsObjectFile(name) && !objects::DerivedKindOf(name);
}

bool IsNamedAfterContent(absl::string_view name) {
  return IsPackOrLooseFile(name) &&
         objects::ClassifyPath(name).kind != objects::PathKind::kCruftTimes;
}

// Whether the repository has every object of the loose file or pack index at `path`.
bool HasObjectsOf(storage::FileSystem& fs, const RepositoryFile& file,
                  const storage::StorePath& path) {
  const auto loose = objects::LooseObjectOfFile(file.name);
  const auto hash =
      loose ? *loose
            : ObjectId::FromHex(absl::StripPrefix(objects::PackOfFile(file.name), "pack-"));
  if (!hash.ok()) return false;
  const auto lookup = objects::ObjectLookup::Open(
      &fs, layout::RepositoryDirectory(file.id) / "objects", {.format = hash->format()});
  if (!lookup.ok()) return false;
  if (loose) return (*lookup)->Exists(*loose).value_or(false);
  const auto index = objects::PackIndex::Open(fs, path, hash->format());
  const auto find = [&](const ObjectId& oid, int64_t) {
    return (*lookup)->Exists(oid).value_or(false) ? absl::OkStatus()
                                                  : absl::NotFoundError("object is missing");
  };
  return index.ok() && (*index)->ForEach(find).ok();
}

}  // namespace

absl::StatusOr<FileCopier::Result> FileCopier::Run(const std::vector<Witness>& witnesses,
                                                   std::set<RepositoryId> disputes) {
  old_disputes_ = std::move(disputes);
  REPOTXN_ASSIGN_OR_RETURN(std::vector<CopiedItem> items, voters_.front()->List(*options_.done));
  refs_.AddListing(voters_.front(), /*is_voter=*/true, items);
  for (const CopiedItem& item : std::exchange(items, {})) wanted_.emplace(item.path, item);
  for (const Witness& witness : witnesses) {
    if (!witness.is_current || !AddVoter(witness.session).ok()) others_.push_back(witness.session);
  }
  for (CopySession* const node : others_) REPOTXN_RETURN_IF_ERROR(DisputeFilesOnlyOn(node));
  AddMissingPackFiles();
  std::erase_if(wanted_, [this](const auto& each) { return refs_.Covers(each.first); });
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, layout::Repositories()));
  REPOTXN_RETURN_IF_ERROR(RemoveOthers(layout::Repositories()));
  // A directory sorts before its contents. Objects come last, because a witness is not consulted
  // about them and its session may expire meanwhile.
  const auto is_object = [](const CopiedItem& item) {
    return item.kind == storage::FileKind::kRegular &&
           objects::IsObjectFile(SplitRepositoryFile(item.path).name);
  };
  for (const auto& [path, item] : wanted_) {
    if (!is_object(item)) REPOTXN_RETURN_IF_ERROR(Bring(item));
  }
  result_.has_unheld_refs =
      absl::c_any_of(result_.used, [](const CopySession* node) { return node->was_renewed(); });
  for (const RepositoryId& id : refs_.repositories()) REPOTXN_RETURN_IF_ERROR(BringRefs(id));
  TwinPacks twins(fs_);
  for (const auto& [path, item] : wanted_) {
    if (!is_object(item)) continue;
    REPOTXN_RETURN_IF_ERROR(Bring(item));
    const auto row = catalogue_->Get(RepositoryKey(SplitRepositoryFile(path).id));
    if (row.ok()) REPOTXN_RETURN_IF_ERROR(twins.Share(PartitionInStoredRow(*row), path, path));
  }
  REPOTXN_RETURN_IF_ERROR(fs_->SyncAll());
  REPOTXN_RETURN_IF_ERROR(PruneBackup());
  for (const RepositoryId& id : old_disputes_) {
    if (SourceDecides(id) && !new_disputes_.contains(id))
      REPOTXN_RETURN_IF_ERROR(Disputes(fs_).Remove(id));
  }
  return std::move(result_);
}

bool FileCopier::SourceDecides(const RepositoryId& id) const {
  return options_.is_source_chosen && old_disputes_.contains(id);
}

absl::Status FileCopier::Dispute(const RepositoryId& id) {
  return new_disputes_.insert(id).second ? Disputes(fs_).Add(id) : absl::OkStatus();
}

absl::Status FileCopier::DisputeFilesOnlyOn(CopySession* node) {
  if (options_.is_source_chosen) return absl::OkStatus();
  const std::vector<CopiedItem> items =
      node->List(*options_.done).value_or(std::vector<CopiedItem>());
  refs_.AddListing(node, /*is_voter=*/false, items);
  for (const CopiedItem& item : items) {
    if (item.kind != storage::FileKind::kRegular || wanted_.contains(item.path)) continue;
    if (refs_.Covers(item.path)) continue;
    const RepositoryFile file = SplitRepositoryFile(item.path);
    if (IsPlainRepositoryFile(file)) REPOTXN_RETURN_IF_ERROR(Dispute(file.id));
  }
  return absl::OkStatus();
}

absl::Status FileCopier::DisputeIfTied(const storage::StorePath& path,
                                       const storage::StorePath& local, const CopySession* origin,
                                       const std::string& own_digest,
                                       const std::set<CopySession*>& damaged) {
  const RepositoryFile file = SplitRepositoryFile(path);
  if (!IsPlainRepositoryFile(file) || new_disputes_.contains(file.id)) return absl::OkStatus();
  if (options_.is_source_chosen && origin == voters_.front()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const std::string digest, Sha256OfFile(*fs_, local));
  int same = digest == own_digest ? 2 : 1;
  int different = 0;
  // A node that lags may object too. If lag was the reason, the next scrub ends the dispute.
  for (const auto* nodes : {&voters_, &others_}) {
    for (CopySession* const node : *nodes) {
      if (node == origin || damaged.contains(node)) continue;
      const auto theirs = node->Sha256Of(path);
      if (!theirs.ok() && !absl::IsNotFound(theirs.status())) continue;
      ++(theirs.value_or("") == digest ? same : different);
    }
  }
  // After an earlier dispute, equal files may be copies of each other.
  if (old_disputes_.contains(file.id)) same = 1;
  if (same > different) return absl::OkStatus();
  const bool is_harmless = refs::MayBeRefStorage(file.name) &&
                           refs_.AreRefsEqual(file.id, voters_.size() + others_.size());
  return is_harmless ? absl::OkStatus() : Dispute(file.id);
}

absl::Status FileCopier::AddVoter(CopySession* witness) {
  REPOTXN_RETURN_IF_ERROR(
      witness->VisitRows(kSetAsidePrefix, [](absl::string_view, absl::string_view) {
        return absl::AbortedError("some of the node's files are older than its checkpoint");
      }));
  // Before the list: a removed pack loses its files first and its row second.
  std::set<std::string> removed;
  REPOTXN_RETURN_IF_ERROR(
      witness->VisitRows(kRemovedPackPrefix, [&](absl::string_view key, absl::string_view) {
        removed.emplace(key);
        return absl::OkStatus();
      }));
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<CopiedItem> items, witness->List(*options_.done));
  refs_.AddListing(witness, /*is_voter=*/true, items);
  // The node that packs a repository's loose objects drops all of its own, without a log entry.
  std::set<RepositoryId> packed;
  std::set<RepositoryId> with_loose;
  for (const auto& [path, item] : wanted_) {
    const RepositoryFile file = SplitRepositoryFile(path);
    if (!objects::PackOfFile(file.name).empty()) packed.insert(file.id);
    if (objects::LooseObjectOfFile(file.name)) with_loose.insert(file.id);
  }
  for (const CopiedItem& item : items) {
    if (wanted_.contains(item.path) || refs_.Covers(item.path)) continue;
    const RepositoryFile file = SplitRepositoryFile(item.path);
    if (removed.contains(RemovedPackKey(file.id, objects::PackOfFile(file.name))) ||
        objects::DerivedKindOf(file.name))
      continue;
    if (objects::LooseObjectOfFile(file.name) && packed.contains(file.id) &&
        !with_loose.contains(file.id))
      continue;
    if (SourceDecides(file.id) && item.kind == storage::FileKind::kRegular &&
        IsPlainRepositoryFile(file) && file.name != "HEAD")
      continue;
    const auto parent = wanted_.find(item.path.Parent());
    const bool has_parent = parent == wanted_.end()
                                ? item.path.Parent() == layout::Repositories()
                                : parent->second.kind == storage::FileKind::kDirectory;
    if (!has_parent) continue;
    wanted_.emplace(item.path, item);
    result_.used.insert(witness);
  }
  voters_.push_back(witness);
  return absl::OkStatus();
}

void FileCopier::AddMissingPackFiles() {
  for (const auto& [path, item] : wanted_) {
    const std::string pack = objects::PackOfFile(SplitRepositoryFile(path).name);
    if (pack.empty() || item.kind != storage::FileKind::kRegular) continue;
    for (const objects::PathKind kind : objects::kPackFiles) {
      const auto sibling = path.Parent().Child(objects::PackFileName(pack, kind));
      if (sibling.ok())
        wanted_.try_emplace(*sibling, CopiedItem{item.kind, item.mode, 0, *sibling, ""});
    }
  }
}

bool FileCopier::KeepsPlainFiles(const RepositoryId& id) const {
  if (options_.keeps_history || old_disputes_.contains(id) || new_disputes_.contains(id))
    return true;
  return absl::c_count_if(voters_, [](const CopySession* node) { return node->health().ok(); }) < 2;
}

absl::Status FileCopier::RemoveOthers(const storage::StorePath& directory) {
  storage::TreeWalk walk(*fs_, directory, {.revisits_directories = true});
  while (walk.Next()) {
    const storage::StorePath& path = walk.path();
    const std::optional<RepositoryId> repository = RepositoryOfDirectory(path);
    if (refs_.Covers(path) || (repository && options_.done->contains(*repository))) {
      walk.Prune();
      continue;
    }
    // A directory is judged after its files, some of which may have to be kept.
    if (walk.kind() == storage::FileKind::kDirectory && !walk.is_revisit()) continue;
    const auto wanted = wanted_.find(path);
    if (wanted != wanted_.end() && wanted->second.kind == walk.kind()) continue;
    const RepositoryFile file = SplitRepositoryFile(path);
    const bool may_be_needed =
        objects::IsObjectFile(file.name) ? IsPackOrLooseFile(file.name) : KeepsPlainFiles(file.id);
    const bool keeps = walk.kind() == storage::FileKind::kRegular && may_be_needed &&
                       (options_.keeps_history ||
                        !absl::IsNotFound(catalogue_->Get(RepositoryKey(file.id)).status()));
    REPOTXN_RETURN_IF_ERROR(keeps ? MoveToBackup(path) : storage::RemoveTree(*fs_, path));
  }
  return walk.status();
}

absl::Status FileCopier::Bring(const CopiedItem& item) {
  REPOTXN_RETURN_IF_ERROR(options_.before_file(SplitRepositoryFile(item.path).id));
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(*fs_, item.path));
  if (item.kind == storage::FileKind::kRegular) return BringFile(item, exists);
  if (item.kind == storage::FileKind::kDirectory)
    return exists ? absl::OkStatus() : fs_->MakeDirectory(item.path, item.mode);
  if (exists) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string target, fs_->ReadLink(item.path));
    if (target == item.target) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(fs_->Remove(item.path));
  }
  return fs_->Symlink(item.target, item.path);
}

absl::Status FileCopier::BringRefs(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(options_.before_file(id));
  REPOTXN_ASSIGN_OR_RETURN(const RefCopier::Choice choice, refs_.Choose(id, SourceDecides(id)));
  if (choice.node != nullptr) result_.used.insert(choice.node);
  result_.files_sent += choice.files_sent;
  result_.files_kept += choice.files_kept;
  if (!choice.damage.ok()) {
    const auto detail = refs::RefFileDamageDetail(choice.damage);
    result_.damage[id].push_back(
        {detail ? detail->file : "HEAD", std::string(choice.damage.message())});
  }
  // After an earlier dispute, equal refs may be copies of each other.
  const bool is_tied = choice.is_tied || (choice.is_opposed && old_disputes_.contains(id));
  if (is_tied && !(options_.is_source_chosen && choice.node == voters_.front())) {
    REPOTXN_RETURN_IF_ERROR(Dispute(id));
  }
  const bool keeps_old = !choice.equals_own && (!choice.damage.ok() || KeepsPlainFiles(id));
  return refs_.Install(id, choice, [&](const storage::StorePath& path) {
    return keeps_old ? MoveToBackup(path) : absl::OkStatus();
  });
}

FileCopier::Candidates FileCopier::Rank(const CopiedItem& item, absl::string_view name,
                                        const std::string& own_digest) {
  Candidates candidates;
  for (CopySession* const node : voters_) candidates.emplace_back(node, "");
  if (IsNamedAfterContent(name)) {
    for (CopySession* const node : others_) candidates.emplace_back(node, "");
    return candidates;
  }
  if (SourceDecides(SplitRepositoryFile(item.path).id)) {
    candidates.front().second = voters_.front()->Sha256Of(item.path).value_or("");
    return candidates;
  }
  // It takes three opinions to outvote the source.
  if (own_digest.empty() && voters_.size() < 3) return candidates;
  std::map<std::string, int> votes = {{own_digest, 1}};
  for (auto& [node, digest] : candidates) {
    digest = node->Sha256Of(item.path).value_or("");
    if (!digest.empty() && ++votes[digest] > 1) break;
  }
  votes[""] = 0;
  absl::c_stable_sort(
      candidates, [&](const auto& a, const auto& b) { return votes[a.second] > votes[b.second]; });
  return candidates;
}

absl::Status FileCopier::BringFile(const CopiedItem& item, bool exists) {
  const RepositoryFile file = SplitRepositoryFile(item.path);
  absl::Status own = VerifyRepositoryFile(*fs_, item.path, file.name);
  if (!own.ok() && !IndicatesDamage(own)) return own;
  const auto keep = [&] {
    ++result_.files_kept;
    return fs_->SetPermissions(item.path, item.mode);
  };
  if (own.ok() && IsNamedAfterContent(file.name)) return keep();
  if (const std::string stem = StemOfFile(file.name); !stem.empty() && !exists) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Bundle> uploaded,
                             ReadUploadedBundles(*catalogue_, file.id));
    const auto bundle = std::ranges::find(uploaded, stem, &Bundle::stem);
    if (bundle != uploaded.end())
      return WriteMarker(*fs_, layout::RepositoryDirectory(file.id), *bundle);
  }
  const std::string own_digest = own.ok() ? Sha256OfFile(*fs_, item.path).value_or("") : "";

  const storage::StorePath arrived = layout::Staging() / "copied";
  const storage::StorePath rejected = layout::Staging() / "rejected";
  absl::Status failure;
  absl::Status damage;
  std::set<CopySession*> damaged;
  for (const auto& [node, digest] : Rank(item, file.name, own_digest)) {
    const bool is_same = !digest.empty() && digest == own_digest;
    const absl::Status downloaded =
        is_same ? absl::OkStatus() : node->Download(item, *fs_, arrived);
    REPOTXN_RETURN_IF_ERROR(voters_.front()->health());
    // A file that no node has was removed by an entry that this node will apply.
    if (!storage::HasVanished(downloaded) && node->health().ok()) failure.Update(downloaded);
    if (!downloaded.ok()) continue;
    result_.used.insert(node);
    absl::Status verified = is_same ? own : VerifyRepositoryFile(*fs_, arrived, file.name);
    if (verified.ok()) {
      REPOTXN_RETURN_IF_ERROR(
          DisputeIfTied(item.path, is_same ? item.path : arrived, node, own_digest, damaged));
    }
    if (is_same) return keep();
    if (verified.ok())
      return Install(arrived, item.path,
                     (options_.keeps_history ? exists : own.ok()) &&
                         !objects::IsObjectFile(file.name) && KeepsPlainFiles(file.id));
    if (!absl::IsDataLoss(verified)) return verified;
    if (damage.ok()) REPOTXN_RETURN_IF_ERROR(fs_->Rename(arrived, rejected));
    damage.Update(verified);
    damaged.insert(node);
  }
  if (damage.ok()) return failure;
  // Git does without derived files and cruft times, and this node's may be stale.
  if (objects::IsObjectFile(file.name) && !IsNamedAfterContent(file.name))
    return storage::RemoveTree(*fs_, item.path);
  result_.damage[file.id].push_back({file.name, std::string(damage.message())});
  // Two copies of a pack with different damage can still be combined by hand.
  if (exists && IsNamedAfterContent(file.name)) return keep();
  // This node's ref may be stale, and would then pass for the good copy.
  return Install(rejected, item.path, exists);
}

absl::Status FileCopier::Install(const storage::StorePath& from, const storage::StorePath& to,
                                 bool keeps_old) {
  if (keeps_old) REPOTXN_RETURN_IF_ERROR(MoveToBackup(to));
  ++result_.files_sent;
  return fs_->Rename(from, to);
}

absl::Status FileCopier::MoveToBackup(const storage::StorePath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath target, backup_.Child(path.text()));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, target.Parent()));
  backed_up_.push_back(path);
  return fs_->Rename(path, target);
}

absl::Status FileCopier::PruneBackup() {
  // A fork's objects may be in a damaged pool, so any damage keeps the whole backup.
  if (!result_.damage.empty()) backed_up_.clear();
  std::set<storage::StorePath> redundant_packs;
  for (const storage::StorePath& path : backed_up_) {
    const RepositoryFile file = SplitRepositoryFile(path);
    if (objects::ClassifyPath(file.name).kind == objects::PathKind::kPackIndex &&
        HasObjectsOf(*fs_, file, backup_ / path.text())) {
      redundant_packs.insert(path.Parent() / objects::PackOfFile(file.name));
    }
  }
  for (const storage::StorePath& path : backed_up_) {
    const RepositoryFile file = SplitRepositoryFile(path);
    const storage::StorePath kept = backup_ / path.text();
    const std::string pack = objects::PackOfFile(file.name);
    if (pack.empty() ? HasObjectsOf(*fs_, file, kept)
                     : redundant_packs.contains(path.Parent() / pack)) {
      REPOTXN_RETURN_IF_ERROR(storage::RemoveEmptyParents(*fs_, kept, layout::LostFound()));
    }
  }
  if (fs_->Stat(backup_).ok()) {
    storage::LogWarning(absl::StrCat("files that the copy replaced are kept in ", backup_.text()));
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
