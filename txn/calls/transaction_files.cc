// The calls of a transaction on a repository's ordinary files and directories.
#include <set>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/write/repository_skeleton.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"
#include "txn/format/layout.h"
#include "txn/format/not_found.h"
#include "txn/staging/active_transaction.h"
#include "txn/staging/file_rules.h"
#include "txn/staging/shallow_rules.h"
#include "txn/staging/transaction_internal.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

// The only entry of a new repository that the file calls can see.
constexpr const char* kSkeletonFile = "config";

// A path as the transaction sees it. Declares no read.
absl::StatusOr<FileState> PeekFile(const ActiveTransaction& txn, const StagedRepository& repository,
                                   const std::string& path) {
  static_assert(wal::kNoteFields == 9,
                "Show a staged change of files here and in ListDirectory().");
  const auto staged = repository.files.find(path);
  if (staged != repository.files.end()) return staged->second;
  if (repository.live != nullptr) return repository.live->ReadFile(path, txn.snapshot_lsn());
  // Refuses a path that is too long to be materialized, as reading a live repository does.
  REPOTXN_RETURN_IF_ERROR(layout::RepositoryDirectory(repository.id).Child(path).status());
  if (path != kSkeletonFile) return FileState{};
  return FileState{
      FileState::Kind::kFile, 0644,
      std::make_shared<const std::string>(objects::SkeletonConfig(repository.format()))};
}

absl::StatusOr<FileState> ReadStagedFile(ActiveTransaction& txn, const StagedRepository& repository,
                                         const std::string& path) {
  if (repository.live != nullptr && !repository.files.contains(path)) {
    txn.reads().files.push_back({repository.id, path});
  } else {
    ++txn.changes().reads_of_staged;
  }
  return PeekFile(txn, repository, path);
}

// Stages `state` at `path`, and each missing parent as a directory, so that the parent has an
// operation and a lock of its own. Parents are not declared as read: two transactions may create
// the same one.
absl::Status StageWithParents(ActiveTransaction& txn, StagedRepository* repository,
                              const std::string& path, const FileState& state) {
  std::vector<std::string> missing;
  for (size_t slash = path.find('/'); slash != std::string::npos;
       slash = path.find('/', slash + 1)) {
    std::string parent = path.substr(0, slash);
    REPOTXN_ASSIGN_OR_RETURN(const FileState found, PeekFile(txn, *repository, parent));
    if (found.kind == FileState::Kind::kFile) {
      txn.reads().files.push_back({repository->id, std::move(parent)});
      return absl::FailedPreconditionError("a parent of the path is a file");
    }
    if (found.kind == FileState::Kind::kAbsent) missing.push_back(std::move(parent));
  }
  for (const std::string& parent : missing) REPOTXN_RETURN_IF_ERROR(CheckDirectoryCreation(parent));
  if (state.kind == FileState::Kind::kDirectory)
    REPOTXN_RETURN_IF_ERROR(CheckDirectoryCreation(path));
  const auto stage = [repository](const std::string& at, const FileState& next) {
    const auto [staged, is_first] = repository->files.try_emplace(at, next);
    if (!is_first) staged->second = next.After(staged->second);
  };
  for (const std::string& parent : missing)
    stage(parent, FileState{FileState::Kind::kDirectory, 0755, nullptr});
  stage(path, state);
  return absl::OkStatus();
}

// Only the rules for `config` depend on the ref format, so no other file declares it as read.
absl::StatusOr<RepositoryFormats> FormatsForFile(ActiveTransaction& txn,
                                                 const StagedRepository& repository,
                                                 absl::string_view path) {
  RepositoryFormats formats{repository.format()};
  if (path != "config") return formats;
  REPOTXN_ASSIGN_OR_RETURN(formats.refs, RefFormatOf(txn, repository));
  return formats;
}

// The repository in which a call reads or writes `path`. With `is_change` it is TouchToChange().
absl::StatusOr<StagedRepository*> TouchForPath(ActiveTransaction& txn, const RepositoryId& id,
                                               absl::string_view path, bool is_change) {
  REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
  REPOTXN_ASSIGN_OR_RETURN(auto* const repository,
                           is_change ? txn.TouchToChange(id) : txn.Touch(id));
  REPOTXN_RETURN_IF_ERROR(CheckIsNotRefStorage(txn, *repository, path));
  return repository;
}

}  // namespace

absl::StatusOr<FileValue> Transaction::ReadFile(const RepositoryId& id, absl::string_view path) {
  return active_->Read([&]() -> absl::StatusOr<FileValue> {
    REPOTXN_ASSIGN_OR_RETURN(auto* const repository,
                             TouchForPath(*active_, id, path, /*is_change=*/false));
    REPOTXN_ASSIGN_OR_RETURN(const FileState state,
                             ReadStagedFile(*active_, *repository, std::string(path)));
    if (state.kind != FileState::Kind::kFile) return FileNotFound(id, path);
    return FileValue{*state.content, state.mode};
  });
}

absl::Status Transaction::PutFile(const RepositoryId& id, absl::string_view path, FileValue value) {
  return active_->Write([&]() -> absl::Status {
    if ((value.mode_if_new() & ~uint32_t{0777}) != 0)
      return absl::InvalidArgumentError("mode of a file");
    if (static_cast<int64_t>(value.content.size()) > kFileBytesMax) {
      return absl::InvalidArgumentError("file content is larger than 64 MiB");
    }
    REPOTXN_ASSIGN_OR_RETURN(auto* const repository,
                             TouchForPath(*active_, id, path, /*is_change=*/true));
    const std::string text(path);
    REPOTXN_ASSIGN_OR_RETURN(const FileState before, ReadStagedFile(*active_, *repository, text));
    if (before.kind == FileState::Kind::kDirectory) {
      return absl::FailedPreconditionError("path is a directory");
    }
    if (value.mode == FileValue::kUnsetMode) {
      const auto old_mode =
          before.kind == FileState::Kind::kFile ? std::optional(before.mode) : std::nullopt;
      REPOTXN_ASSIGN_OR_RETURN(value.mode, DefaultFileMode(path, value.content, old_mode));
    }
    value.mode = value.mode_if_new();
    const auto read_old = [&before] {
      return before.kind == FileState::Kind::kFile ? *before.content : std::string();
    };
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryFormats formats,
                             FormatsForFile(*active_, *repository, path));
    REPOTXN_RETURN_IF_ERROR(CheckFileWrite(path, value.content, value.mode, formats, read_old));
    if (path == "shallow")
      REPOTXN_RETURN_IF_ERROR(CheckShallowChange(*active_, repository, value.content));
    return StageWithParents(
        *active_, repository, text,
        FileState{FileState::Kind::kFile, value.mode,
                  std::make_shared<const std::string>(std::move(value.content))});
  });
}

absl::Status Transaction::RemoveFile(const RepositoryId& id, absl::string_view path) {
  return active_->Write([&]() -> absl::Status {
    // Clearing the sharing mark only withholds objects from others, which must always be possible.
    REPOTXN_ASSIGN_OR_RETURN(auto* const repository,
                             TouchForPath(*active_, id, path, path != kSharingMarker));
    const std::string text(path);
    REPOTXN_ASSIGN_OR_RETURN(const FileState before, ReadStagedFile(*active_, *repository, text));
    if (before.kind != FileState::Kind::kFile) return FileNotFound(id, path);
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryFormats formats,
                             FormatsForFile(*active_, *repository, path));
    REPOTXN_RETURN_IF_ERROR(CheckFileRemoval(path, formats));
    if (path == "shallow") REPOTXN_RETURN_IF_ERROR(CheckShallowChange(*active_, repository, ""));
    repository->files[text] = FileState{};
    return absl::OkStatus();
  });
}

absl::Status Transaction::MakeDirectory(const RepositoryId& id, absl::string_view path) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto* const repository,
                             TouchForPath(*active_, id, path, /*is_change=*/true));
    const std::string text(path);
    // Not a declared read: making a directory that is there commutes with making it.
    REPOTXN_ASSIGN_OR_RETURN(const FileState before, PeekFile(*active_, *repository, text));
    if (before.kind == FileState::Kind::kFile) {
      active_->reads().files.push_back({id, text});
      return absl::FailedPreconditionError("path is a file");
    }
    return StageWithParents(*active_, repository, text,
                            FileState{FileState::Kind::kDirectory, 0755, nullptr});
  });
}

absl::Status Transaction::RemoveDirectory(const RepositoryId& id, absl::string_view path) {
  return active_->Write([&]() -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(auto* const repository,
                             TouchForPath(*active_, id, path, /*is_change=*/true));
    const std::string text(path);
    REPOTXN_ASSIGN_OR_RETURN(const FileState before, ReadStagedFile(*active_, *repository, text));
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> names, ListDirectory(id, path));
    if (before.kind == FileState::Kind::kFile)
      return absl::FailedPreconditionError("path is a file");
    if (!names.empty()) return absl::FailedPreconditionError("directory is not empty");
    if (before.kind == FileState::Kind::kAbsent)
      return absl::NotFoundError("directory does not exist");
    repository->files[text] = FileState{FileState::Kind::kAbsent, 0, nullptr};
    return absl::OkStatus();
  });
}

absl::StatusOr<std::vector<std::string>> Transaction::ListDirectory(const RepositoryId& id,
                                                                    absl::string_view path) {
  return active_->Read([&]() -> absl::StatusOr<std::vector<std::string>> {
    if (!path.empty()) REPOTXN_RETURN_IF_ERROR(CheckWritablePath(path));
    REPOTXN_ASSIGN_OR_RETURN(StagedRepository * repository, active_->Touch(id));
    REPOTXN_RETURN_IF_ERROR(CheckIsNotRefStorage(*active_, *repository, path));
    std::set<std::string> names;
    if (repository->live != nullptr) {
      active_->reads().directories.push_back({id, std::string(path)});
      REPOTXN_ASSIGN_OR_RETURN(const auto listed,
                               repository->live->ListDirectory(path, active_->snapshot_lsn()));
      names.insert(listed.begin(), listed.end());
    } else if (path.empty()) {
      names.insert(kSkeletonFile);
    }
    const std::string prefix = path.empty() ? "" : absl::StrCat(path, "/");
    for (auto it = repository->files.lower_bound(prefix); it != repository->files.end(); ++it) {
      const auto& [staged, state] = *it;
      if (!absl::StartsWith(staged, prefix)) break;
      const std::string rest = staged.substr(prefix.size());
      const size_t slash = rest.find('/');
      if (state.kind != FileState::Kind::kAbsent) {
        names.insert(rest.substr(0, slash));
      } else if (slash == std::string::npos) {
        names.erase(rest);
      }
    }
    return std::vector<std::string>(names.begin(), names.end());
  });
}

}  // namespace repotxn::txn
