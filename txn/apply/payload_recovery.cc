#include "txn/apply/payload_recovery.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "objects/format/git_path.h"
#include "storage/fs/file_digest.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {

storage::StorePath PayloadRecovery::PathOf(const wal::PayloadFile& file) const {
  return wal::PayloadPath(layout::Payload(), id_, file.index);
}

absl::StatusOr<bool> PayloadRecovery::IsIntact(const storage::StorePath& path,
                                               const wal::PayloadFile& file) {
  const auto opened = fs_->OpenForRead(path);
  if (absl::IsNotFound(opened.status()) || absl::IsFailedPrecondition(opened.status()))
    return false;
  REPOTXN_RETURN_IF_ERROR(opened.status());
  REPOTXN_ASSIGN_OR_RETURN(
      const storage::FileDigest digest,
      storage::ReadThrough(**opened, [](absl::string_view) { return absl::OkStatus(); }));
  return digest.sha256 == file.sha256;
}

absl::StatusOr<std::shared_ptr<const std::string>> PayloadRecovery::ReadContent(
    const wal::PutFile& put) {
  const wal::PayloadFile& file = put.content.payload;
  if (file.is_inline()) return std::make_shared<const std::string>(file.inline_bytes);
  const storage::StorePath target = layout::RepositoryDirectory(put.id) / put.path;
  for (const storage::StorePath& path : {PathOf(file), target}) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_intact, IsIntact(path, file));
    if (!is_intact) continue;
    REPOTXN_ASSIGN_OR_RETURN(std::string content, storage::ReadFile(*fs_, path));
    return std::make_shared<const std::string>(std::move(content));
  }
  return absl::DataLossError(absl::StrCat(PathOf(file).text(), ", the committed content of ",
                                          target.text(), ", is missing or damaged"));
}

absl::StatusOr<bool> PayloadRecovery::RepairFile(const wal::PayloadFile& file,
                                                 const storage::StorePath& target) {
  if (file.sha256.empty() || file.is_inline()) return true;
  const storage::StorePath source = PathOf(file);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_intact, IsIntact(source, file));
  if (is_intact) return true;
  REPOTXN_ASSIGN_OR_RETURN(const bool has_target, storage::Exists(*fs_, target));
  if (!has_target) return false;
  storage::LogWarning(
      absl::StrCat(source.text(), " is missing or damaged; keeping ", target.text()));
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, source.Parent()));
  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*fs_, source));
  REPOTXN_RETURN_IF_ERROR(fs_->Link(target, source));
  // A later entry may remove the target before the next checkpoint.
  REPOTXN_RETURN_IF_ERROR(fs_->SyncAll());
  return IsIntact(target, file);
}

absl::Status PayloadRecovery::Repair(EntryEffects* effects, StorePacks* packs,
                                     std::vector<std::string>* damage) {
  for (wal::AddPack& pack : effects->packs) {
    for (const objects::PathKind kind :
         {objects::PathKind::kPack, objects::PathKind::kPackIndex, objects::PathKind::kReverseIndex,
          objects::PathKind::kCruftTimes}) {
      wal::PayloadFile* const file = &layout::PayloadFileOf(pack, kind);
      const storage::StorePath target = layout::PackFile(pack.id, pack.name, kind);
      REPOTXN_ASSIGN_OR_RETURN(const bool is_intact, RepairFile(*file, target));
      if (is_intact) continue;
      damage->push_back(absl::StrCat(target.text(), " does not match the digest in the log"));
      storage::LogError(damage->back());
      // Without a digest the file is skipped; linking it would fail forever.
      REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(*fs_, PathOf(*file)));
      if (!exists) file->sha256.clear();
      // The packs that it was to replace may still exist, and are then the only good copy.
      std::erase_if(effects->removed_packs, [&](const wal::RemovePack& removed) {
        if (removed.id != pack.id) return false;
        packs->Forget(removed.id, removed.name);
        for (auto& [key, value] : effects->keys) {
          if (key == RemovedPackKey(removed.id, removed.name)) value.reset();
        }
        return true;
      });
    }
  }
  for (const wal::ReplaceDerived& derived : effects->derived) {
    if (derived.remove || derived.content.payload.is_inline()) continue;
    REPOTXN_ASSIGN_OR_RETURN(const bool is_intact,
                             IsIntact(PathOf(derived.content.payload), derived.content.payload));
    if (is_intact) continue;
    storage::LogWarning(
        absl::StrCat(PathOf(derived.content.payload).text(),
                     " is missing or damaged; dropping the derived indexes of its entry"));
    for (wal::ReplaceDerived& each : effects->derived) each.remove = true;
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
