#include "services/repair/rebuild_directories.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/config/ref_format_config.h"
#include "objects/format/git_path.h"
#include "refs/ref_backend.h"
#include "services/repair/rebuild_rows.h"
#include "services/scan/damage_scan.h"
#include "storage/status_macros.h"
#include "txn/apply/set_aside.h"
#include "txn/format/layout.h"
#include "txn/format/transaction_id.h"
#include "txn/state/stored_level.h"

namespace repotxn::txn {

absl::Status DirectoryRebuilder::WriteRepositories(const TransactionId& stamp,
                                                   storage::MetadataBatch* set_aside) {
  std::vector<RepositoryId> present;
  for (const auto& [id, repository] : log_->repositories) {
    if (repository.is_purged && repository.released_to.empty()) {
      REPOTXN_RETURN_IF_ERROR(materializer_.CondemnDirectory(id, nullptr));
      continue;
    }
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, Create(id, repository));
    if (!exists) {
      if (!repository.is_purged)
        notes_->push_back(absl::StrCat("lost: repository ", id.ToHex(), " has no directory"));
      continue;
    }
    REPOTXN_RETURN_IF_ERROR(WriteObjects(id, repository));
    present.push_back(id);
  }
  // After the objects of all pools, because a change of the ref format peels tags.
  for (const RepositoryId& id : present) {
    const LoggedRepository& repository = log_->repositories.at(id);
    REPOTXN_ASSIGN_OR_RETURN(RepositoryState::Changes unwritten, WriteRefsAndFiles(id, repository));
    if (repository.is_purged) {
      REPOTXN_RETURN_IF_ERROR(materializer_.ReleaseDirectory(id, repository.released_to, nullptr));
    } else if (!unwritten.empty()) {
      for (const auto& [key, value] :
           EncodeSetAside(id, std::move(unwritten), stamp, DrawnAt(stamp))) {
        set_aside->Put(key, value);
      }
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<bool> DirectoryRebuilder::Create(const RepositoryId& id,
                                                const LoggedRepository& repository) {
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(*fs_, directory));
  if (!exists && (!repository.created || repository.is_purged)) return false;
  if (repository.created && repository.created->is_adopted() &&
      !(exists && repository.is_creation_done)) {
    const absl::Status adopted = materializer_.CreateRepositoryDirectory(*repository.created);
    if (absl::IsDataLoss(adopted)) return false;
    REPOTXN_RETURN_IF_ERROR(adopted);
  }
  // A backup may have dropped the empty directories of an old repository too. HEAD and config of a
  // new one are among the logged refs and files.
  for (const absl::string_view name : {"objects/info", "objects/pack"}) {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory / name));
  }
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend,
                           refs::RefBackend::Detect(*fs_, directory));
  for (const absl::string_view name : backend->traits().directories) {
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*fs_, directory / name));
  }
  return true;
}

absl::StatusOr<bool> DirectoryRebuilder::Matches(const storage::StorePath& path,
                                                 const wal::PayloadFile& file) {
  const auto digest = Sha256OfFile(*fs_, path);
  if (absl::IsNotFound(digest.status())) return false;
  // It was compared with its entry when it was uploaded.
  if (IsEvicted(digest.status())) return true;
  REPOTXN_RETURN_IF_ERROR(digest.status());
  return *digest == file.sha256;
}

absl::StatusOr<bool> DirectoryRebuilder::RestorePayload(const TransactionId& id,
                                                        const wal::PayloadFile& file) {
  if (file.is_inline()) REPOTXN_RETURN_IF_ERROR(payloads_.Restore(id, file));
  return Matches(payloads_.path(id, file.index), file);
}

absl::StatusOr<bool> DirectoryRebuilder::WritePack(const LoggedOperation<wal::AddPack>& logged) {
  const wal::AddPack& pack = logged.operation;
  std::vector<objects::PathKind> files(std::begin(objects::kPackFiles),
                                       std::end(objects::kPackFiles));
  if (pack.is_cruft()) files.push_back(objects::PathKind::kCruftTimes);
  REPOTXN_ASSIGN_OR_RETURN(
      const bool has_times,
      storage::Exists(*fs_, layout::PackFile(pack.id, pack.name, objects::PathKind::kCruftTimes)));
  bool is_in_place = has_times == pack.is_cruft();
  for (const objects::PathKind kind : files) {
    if (!is_in_place) break;
    REPOTXN_ASSIGN_OR_RETURN(is_in_place, Matches(layout::PackFile(pack.id, pack.name, kind),
                                                  layout::PayloadFileOf(pack, kind)));
  }
  if (is_in_place) return true;
  for (const objects::PathKind kind : files) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_intact,
                             RestorePayload(logged.transaction, layout::PayloadFileOf(pack, kind)));
    if (!is_intact) return false;
  }
  REPOTXN_RETURN_IF_ERROR(materializer_.LinkPack(pack, logged.transaction, logged.created_at));
  return true;
}

absl::Status DirectoryRebuilder::WriteObjects(const RepositoryId& id,
                                              const LoggedRepository& repository) {
  for (const auto& [name, pack] : repository.packs) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_intact, WritePack(pack));
    if (is_intact) continue;
    notes_->push_back(
        absl::StrCat("damaged: ", layout::PackFile(id, name, "").text(), " has no intact copy"));
    // The packs that it replaced may be the last copy of its objects, so none is removed.
    const std::string removed = RemovedPackKey(id, "");
    log_->rows.erase(log_->rows.lower_bound(removed),
                     log_->rows.lower_bound(storage::PrefixEnd(removed)));
  }
  for (const auto& [path, file] : repository.derived) {
    if (!file.operation.remove) {
      REPOTXN_ASSIGN_OR_RETURN(const bool has_payload,
                               RestorePayload(file.transaction, file.operation.content.payload));
      if (!has_payload) continue;  // a checkpoint covers it
    }
    REPOTXN_RETURN_IF_ERROR(materializer_.ReplaceDerived(file.operation, file.transaction));
  }
  return repository.alternates ? materializer_.WriteAlternates({id, *repository.alternates})
                               : absl::OkStatus();
}

absl::StatusOr<std::optional<RefFormat>> DirectoryRebuilder::ContradictedFormat(
    const RepositoryId& id, const refs::RefBackend& backend, const std::string& config) {
  const RefFormat declared = objects::DeclaredRefFormat(config).value_or(backend.format());
  if (declared == backend.format()) return std::optional<RefFormat>();
  REPOTXN_ASSIGN_OR_RETURN(const wal::FormatLevel level, ReadStoredLevel(*fs_));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row,
                           InferRepositoryRow(*fs_, log_->rows, id, &config));
  // A directory without HEAD is damaged, and may only seem to have the other format.
  const bool is_explained = level >= wal::FormatLevelOf(declared) &&
                            refs::HasHead(*fs_, layout::RepositoryDirectory(id), row.format);
  return is_explained ? std::optional(declared) : std::nullopt;
}

absl::StatusOr<RepositoryState::Changes> DirectoryRebuilder::WriteRefsAndFiles(
    const RepositoryId& id, const LoggedRepository& repository) {
  RepositoryEffects effects{
      id, {repository.refs.begin(), repository.refs.end()}, {}, repository.ref_format};
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend,
                           refs::RefBackend::Detect(*fs_, layout::RepositoryDirectory(id)));
  const std::string* config = nullptr;
  for (const auto& [path, file] : repository.files) {
    if (path == "config") config = file.content.get();
    if (file.kind != FileState::Kind::kFile || file.content != nullptr) {
      effects.files.emplace_back(path, file);
    } else if (refs::RefBackend::OwnerOf(path) != nullptr &&
               effects.ref_format == backend->format()) {
      // This ordinary file is newer than the conversion, and a checkpoint covers both. Repeating
      // the conversion would remove the file's only copy.
      effects.ref_format.reset();
    }
  }
  if (!repository.ref_format && config != nullptr) {
    // The file is all that is left of a migration that was set aside before the log begins.
    REPOTXN_ASSIGN_OR_RETURN(effects.ref_format, ContradictedFormat(id, *backend, *config));
  }
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row,
                           InferRepositoryRow(*fs_, log_->rows, id, config));
  // The rebuild writes packs and links without entries.
  packs_.CloseUnused(wal::Lsn::Max());
  const std::shared_ptr<RepositoryState> state = states_.Get(id, row);
  states_.Remove(id);
  RepositoryState* const live = state.get();
  live->Publish(effects, log_->end.lsn);
  const storage::MutexLock latch(live->latch());
  const absl::Status written = materializer_.MaterializeRepository(live, log_->end.lsn);
  if (absl::IsDataLoss(written) || IsEvicted(written)) {
    notes_->push_back(
        absl::StrCat("damaged: ", live->directory().text(), " is set aside: ", written.message()));
  } else {
    REPOTXN_RETURN_IF_ERROR(written);
  }
  return live->DirtyAt(log_->end.lsn);
}

absl::Status DirectoryRebuilder::AlignConfigs() {
  for (const auto& [key, row] : log_->rows) {
    absl::string_view bytes = key;
    if (!row.value || !absl::ConsumePrefix(&bytes, "r/")) continue;
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(bytes));
    const storage::StorePath directory = layout::RepositoryDirectory(id);
    const auto info = fs_->Stat(directory / "config");
    if (absl::IsNotFound(info.status())) continue;
    REPOTXN_RETURN_IF_ERROR(info.status());
    if (info->kind != storage::FileKind::kRegular) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::string config,
                             storage::ReadFile(*fs_, directory / "config"));
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend,
                             refs::RefBackend::Detect(*fs_, directory));
    REPOTXN_ASSIGN_OR_RETURN(const auto declared, ContradictedFormat(id, *backend, config));
    if (!declared) continue;
    absl::StatusOr<std::string> edited = objects::ConfigWithRefFormat(config, backend->format());
    LoggedRepository change;
    if (edited.ok()) {
      change.files["config"] = {FileState::Kind::kFile, info->mode & 0777,
                                std::make_shared<const std::string>(*std::move(edited))};
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto unwritten, WriteRefsAndFiles(id, change));
    if (change.files.empty() || !unwritten.empty()) {
      notes_->push_back(absl::StrCat("damaged: ", directory.text(), "/config does not declare ",
                                     "its ref format, ", RefFormatName(backend->format())));
    }
  }
  return absl::OkStatus();
}

absl::Status DirectoryRebuilder::WritePaths() {
  // Children first, so that a group is empty by the time it is removed.
  for (auto row = log_->rows.rbegin(); row != log_->rows.rend(); ++row) {
    absl::string_view path = row->first;
    if (!absl::ConsumePrefix(&path, "p/")) continue;
    const std::optional<std::string>& value = row->second.value;
    REPOTXN_RETURN_IF_ERROR(materializer_.RepairPath(path, value));
    if (value && *value != Encode(PathRow{})) {
      IgnoreBecause(fs_->RemoveDirectory(layout::Repositories() / path),
                    "exists only if the path was a group before");
    }
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
