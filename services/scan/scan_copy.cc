#include "services/scan/scan_copy.h"

#include "absl/strings/str_cat.h"
#include "objects/config/parsed_config.h"
#include "objects/read/object_reader.h"
#include "objects/read/object_set.h"
#include "services/scan/damage_scan.h"
#include "storage/fs/tree_walk.h"
#include "storage/status_macros.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/disk/leftovers.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

ScanCopy::~ScanCopy() { RemoveTemporary(*fs_, directory_, state_->root().leftovers()); }

absl::Status ScanCopy::Link(const RepositoryId& id, absl::string_view name) {
  REPOTXN_ASSIGN_OR_RETURN(const auto from, layout::RepositoryDirectory(id).Child(name));
  REPOTXN_ASSIGN_OR_RETURN(const auto to, directory_.Child(name));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, to.Parent()));
  // Git reports a missing file if it needs it. Pools may have the same files.
  const absl::Status linked = fs_->Link(from, to);
  return absl::IsNotFound(linked) || absl::IsAlreadyExists(linked) ? absl::OkStatus() : linked;
}

absl::Status ScanCopy::LinkPlainFiles(const RepositoryId& id) {
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory_ / objects::kPackDirectory));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory_ / "refs"));
  REPOTXN_ASSIGN_OR_RETURN(const auto names,
                           ListRepositoryFiles(*fs_, layout::RepositoryDirectory(id),
                                               [](absl::string_view) { return false; }));
  for (const std::string& name : names) {
    // `git fsck` would demand the objects of a hook's work tree, which the store does not keep.
    if (name == "index" || name.starts_with("worktrees/")) continue;
    if (!IsLeftOutOfSnapshots(name)) REPOTXN_RETURN_IF_ERROR(Link(id, name));
  }
  // A missing fsck.skipList, or a message id of another version, would end `git fsck`. A config
  // that cannot be read stays, for Git to report.
  const storage::StorePath file = directory_ / "config";
  const auto config = objects::ParsedConfig::Parse(storage::ReadFile(*fs_, file).value_or(""));
  if (!config.ok()) return absl::OkStatus();
  std::vector settings(config->settings().begin(), config->settings().end());
  const auto is_for_fsck = [](const auto& setting) { return setting.key.starts_with("fsck."); };
  if (std::erase_if(settings, is_for_fsck) == 0) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(fs_->Remove(file));  // It is a link to the live file.
  return storage::WriteFile(*fs_, file, objects::FormatConfig(settings));
}

absl::Status ScanCopy::LinkObjects(const RepositoryId& id, ObjectFormat format, wal::Lsn at,
                                   const objects::ReadPacer& pacer) {
  const storage::StorePath source = layout::RepositoryDirectory(id) / "objects";
  // Loose objects come first: one that disappears is in a pack by then.
  REPOTXN_ASSIGN_OR_RETURN(const auto loose, objects::ListLooseObjects(*fs_, source, format));
  for (const ObjectId& oid : loose) {
    REPOTXN_RETURN_IF_ERROR(pacer(0));
    object_files_.push_back(absl::StrCat("objects/", objects::LooseObjectName(oid)));
    REPOTXN_RETURN_IF_ERROR(Link(id, object_files_.back()));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, storage::ListOrEmpty(*fs_, source / "pack"));
  for (const storage::DirectoryEntry& entry : entries) {
    const objects::GitPath file = objects::ClassifyInPacks(entry.name);
    if (file.kind != objects::PathKind::kPackIndex) continue;
    // A removed pack would hide an object that is missing from its replacement.
    if (state_->packs().IsRemoved(id, file.pack, at)) continue;
    object_files_.push_back(objects::PackFilePath(file.pack, objects::PathKind::kPack));
    for (const objects::PathKind kind : objects::kPackFiles) {
      REPOTXN_RETURN_IF_ERROR(pacer(0));
      REPOTXN_RETURN_IF_ERROR(Link(id, objects::PackFilePath(file.pack, kind)));
    }
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
