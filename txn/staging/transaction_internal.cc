#include "txn/staging/transaction_internal.h"

#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/write/repository_skeleton.h"
#include "storage/fs/tree_walk.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/staging/move_records.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

absl::Status UnregisteredAt(const storage::StorePath& path) {
  return absl::AlreadyExistsError(
      absl::StrCat(path.text(), " exists and does not belong to the store: adopt it or move it away"));
}

// Fails if writing the symlink of `path` would displace something that the store did not make.
absl::Status CheckLinkPlaceIsFree(const ActiveTransaction& txn, const RepositoryPath& path) {
  storage::FileSystem& fs = txn.fs();
  const storage::StorePath link = layout::RepositoryLink(path.text());
  if (txn.changes().adopted_directories.contains(link)) return absl::OkStatus();
  const auto is_foreign = [&]() -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const storage::FileInfo info, fs.Stat(link));
    if (info.kind == storage::FileKind::kSymlink) {
      // The link of a deleted or moved repository stays until the materializer removes it.
      REPOTXN_ASSIGN_OR_RETURN(const std::string target, fs.ReadLink(link));
      return !absl::StrContains(target, "@id/");
    }
    if (info.kind != storage::FileKind::kDirectory) return true;
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, fs.List(link));
    return !entries.empty();
  }();
  if (absl::IsNotFound(is_foreign.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(is_foreign.status());
  return *is_foreign ? UnregisteredAt(link) : absl::OkStatus();
}

}  // namespace

void DeclareRepositoryRead(StagedChanges* changes, const RepositoryId& id, bool has_row) {
  if (has_row) {
    changes->reads.files.emplace_back().id = id;
  } else {
    changes->reads.repository_paths.push_back(locks::PathOfId(id));
  }
}

absl::StatusOr<std::optional<PathRow>> LookUp(const ActiveTransaction& txn, const std::string& path) {
  const auto staged = txn.changes().paths.find(path);
  if (staged != txn.changes().paths.end()) return staged->second;
  return txn.committed().LookUpPath(path, txn.snapshot_lsn());
}

absl::Status CreatedInSameTransaction() {
  return absl::FailedPreconditionError(
      "operation is not supported on a repository created in the same transaction");
}

void DeclareAllKeysRead(StagedChanges* changes, const StagedRepository& repository, const RepositoryId& id) {
  const wal::PartitionId partition =
      repository.live != nullptr ? repository.live->partition() : repository.created->partition;
  std::string prefix = KeyPrefixOfRepository(id);
  std::string end = storage::PrefixEnd(prefix);
  changes->reads.key_ranges.push_back({partition, std::move(prefix), std::move(end)});
}

absl::Status CheckPathIsFree(ActiveTransaction& txn, const RepositoryPath& path) {
  if (path.text().empty()) return absl::InvalidArgumentError("empty repository path: expected one from RepositoryPath::Parse");
  for (const std::string& ancestor : path.Ancestors()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(txn, ancestor));
    if (row && row->repository) {
      txn.reads().repository_paths.push_back(ancestor);
      return absl::AlreadyExistsError("a parent of the path is a repository");
    }
    txn.reads().parent_groups.push_back(ancestor);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto row, LookUp(txn, path.text()));
  // Also when it is free: a later call may give the path up again, and then no write locks it.
  txn.reads().repository_paths.push_back(path.text());
  if (row) return absl::AlreadyExistsError(absl::StrCat("path already exists: ", path.text()));
  REPOTXN_ASSIGN_OR_RETURN(const auto moved, ReadMoveRecord(txn.committed(), path.text(), txn.snapshot_lsn()));
  if (moved) txn.changes().paths_moved_from.insert(path.text());
  REPOTXN_RETURN_IF_ERROR(CheckGroupPlacesAreFree(txn.fs(), path.Ancestors()));
  return CheckLinkPlaceIsFree(txn, path);
}

absl::Status CheckGroupPlacesAreFree(storage::FileSystem& fs, const std::vector<std::string>& groups) {
  for (const std::string& group : groups) {
    const storage::StorePath directory = layout::Repositories() / group;
    const auto info = fs.Stat(directory);
    if (absl::IsNotFound(info.status())) break;
    REPOTXN_RETURN_IF_ERROR(info.status());
    if (info->kind != storage::FileKind::kDirectory) return UnregisteredAt(directory);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> ReadContentOrEmpty(ActiveTransaction& txn, const RepositoryId& id, const std::string& path) {
  static_assert(wal::kNoteFields == 9, "Show a staged change of files.");
  const auto content_of = [](const FileState& file) { return file.content != nullptr ? *file.content : std::string(); };
  const StagedRepository* const staged = txn.Find(id);
  if (staged != nullptr && staged->files.contains(path)) return content_of(staged->files.at(path));
  if (staged != nullptr && staged->created && staged->created->is_adopted()) {
    REPOTXN_ASSIGN_OR_RETURN(const auto source, storage::StorePath::Parse(staged->created->adopted_from));
    return storage::ReadOrEmpty(txn.fs(), source / path, kFileBytesMax);
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto row, txn.RowOf(id));
  if (!row) return std::string();
  txn.reads().files.push_back({id, path});
  REPOTXN_ASSIGN_OR_RETURN(const FileState file, txn.committed().OpenState(id, *row)->ReadFile(path, txn.snapshot_lsn()));
  return content_of(file);
}

absl::Status CheckPathIsNotReserved(const RepositoryPath& path) {
  if (!absl::StartsWith(path.text(), locks::kNetworkPathPrefix)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("paths that begin with ", locks::kNetworkPathPrefix, " are reserved for fork networks"));
}

absl::StatusOr<RepositoryId> CreateIn(ActiveTransaction& txn, const RepositoryPath& path, const CreateOptions& options,
                                      uint64_t partition, const std::optional<RepositoryId>& id) {
  if (!id) REPOTXN_RETURN_IF_ERROR(CheckPathIsNotReserved(path));
  const auto head = refs::RefName::Parse(options.head_target);
  if (!head.ok() || head->IsHead()) {
    return absl::InvalidArgumentError("invalid HEAD target: expected a ref name under refs/");
  }
  REPOTXN_RETURN_IF_ERROR(CheckIsRefFormat(options.ref_format));
  REPOTXN_RETURN_IF_ERROR(CheckPathIsFree(txn, path));
  wal::CreateRepository created;
  created.id = id ? *id : storage::NewId<RepositoryId>(*txn.committed().root().random());
  created.path = path.text();
  created.partition = partition;
  created.format = options.format;
  created.head_target = options.head_target;
  StagedRepository repository;
  repository.id = created.id;
  repository.created = created;
  // The skeleton has the files format. The first batch converts it.
  if (options.ref_format != RefFormat::kFiles) {
    REPOTXN_RETURN_IF_ERROR(StageRefFormat(&repository, {objects::SkeletonConfig(options.format)}, options.ref_format));
  }
  txn.changes().repositories[created.id] = std::move(repository);
  txn.record()->AddPath(created.path);
  return created.id;
}

void StagePath(const RepositoryPath& path, const RepositoryId& id, StagedChanges* changes) {
  for (const std::string& ancestor : path.Ancestors()) {
    changes->groups.insert(ancestor);
    changes->removed_groups.erase(ancestor);
    changes->paths[ancestor] = PathRow{};
  }
  changes->paths[path.text()] = PathRow{id};
}

absl::Status CopyShallow(Transaction& transaction, const RepositoryId& from, const RepositoryId& to) {
  absl::StatusOr<FileValue> shallow = transaction.ReadFile(from, "shallow");
  if (absl::IsNotFound(shallow.status())) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(shallow.status());
  return transaction.PutFile(to, "shallow", *std::move(shallow));
}

}  // namespace repotxn::txn
