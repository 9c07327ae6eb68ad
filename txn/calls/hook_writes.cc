// StageHookWrites(): merges what hooks wrote into a transaction's snapshot.
#include <iterator>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "objects/child/id_file.h"
#include "objects/config/ref_format_config.h"
#include "objects/format/git_path.h"
#include "objects/write/repository_skeleton.h"
#include "refs/ref_backend.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"
#include "txn/calls/object_calls.h"
#include "txn/hook_directory.h"
#include "txn/staging/written_packs.h"

namespace repotxn::txn {
namespace {

absl::Status HookWriteConflict(absl::string_view name) {
  return absl::FailedPreconditionError(
      absl::StrCat("a hook wrote ", name, ", which changed while the hook ran"));
}

absl::Status StageHookRef(Transaction& txn, const RepositoryId& id, const CapturedRef& ref) {
  const absl::StatusOr<refs::RefValue> current = txn.ReadRef(id, ref.name);
  // Writing a damaged ref repairs it.
  if (!absl::IsDataLoss(current.status())) {
    REPOTXN_RETURN_IF_ERROR(current.status());
    if (current->SameAs(ref.after)) return absl::OkStatus();
    if (!current->SameAs(ref.before)) return HookWriteConflict(ref.name.text());
  }
  absl::Status status = txn.UpdateRef(id, {.name = ref.name, .value = ref.after, .no_deref = true});
  if (!absl::IsFailedPrecondition(status)) return status;
  return absl::FailedPreconditionError(
      absl::StrCat("a hook wrote ", ref.name.text(), ": ", status.message()));
}

bool ExtendsFile(const std::optional<FileValue>& file, const FileValue& start) {
  return file && file->mode == start.mode && absl::StartsWith(file->content, start.content);
}

// A migration may have reserved a path that was an ordinary one in the hook's copy.
absl::Status CheckHookPathIsFree(Transaction& txn, const RepositoryId& id,
                                 const std::string& path) {
  const refs::RefBackend* const owner = refs::RefBackend::OwnerOf(path);
  if (owner == nullptr) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, txn.ReadRefFormat(id));
  return format == owner->format() ? HookWriteConflict(path) : absl::OkStatus();
}

// Stages a hook's edit of `config`, if migrations are all that has changed the file since.
absl::Status StageConfigAcrossMigration(Transaction& txn, const RepositoryId& id,
                                        const HookWrites::File& file, const FileValue& current) {
  REPOTXN_ASSIGN_OR_RETURN(const RefFormat format, txn.ReadRefFormat(id));
  const auto migrated = [format](const FileValue& config) -> std::optional<FileValue> {
    absl::StatusOr<std::string> content = objects::ConfigWithRefFormat(config.content, format);
    if (!content.ok()) return std::nullopt;
    return FileValue{*std::move(content), config.mode};
  };
  const std::optional<FileValue> now = migrated(current);
  const std::optional<FileValue> after = file.after ? migrated(*file.after) : std::nullopt;
  if (!now || !after) return HookWriteConflict(file.path);
  if (now == after) return absl::OkStatus();
  // Only a SHA-1 repository can lack the file, and a migration then starts from the skeleton's.
  const FileValue skeleton{objects::SkeletonConfig(ObjectFormat::kSha1)};
  if (now != migrated(file.before.value_or(skeleton))) return HookWriteConflict(file.path);
  return txn.PutFile(id, file.path, *after);
}

absl::Status StageHookFile(Transaction& txn, const RepositoryId& id, const HookWrites::File& file) {
  REPOTXN_RETURN_IF_ERROR(CheckHookPathIsFree(txn, id, file.path));
  std::optional<FileValue> current;
  if (absl::StatusOr<FileValue> read = txn.ReadFile(id, file.path); read.ok()) {
    current = *std::move(read);
  } else if (!absl::IsNotFound(read.status())) {
    return read.status();
  }
  if (current == file.before) {
    return file.after ? txn.PutFile(id, file.path, *file.after) : txn.RemoveFile(id, file.path);
  }
  // Appended settings would end up in whichever section the other writer left open.
  const bool is_config = file.path == "config" || file.path == "config.worktree";
  if (!is_config && current && file.before && ExtendsFile(file.after, *file.before)) {
    // What an earlier hook of this push appended may have been staged behind a rival's addition.
    const bool is_staged = ActiveTransaction::Of(txn).Find(id)->files.contains(file.path);
    if (is_staged || ExtendsFile(current, *file.before)) {
      current->content.append(file.after->content, file.before->content.size());
      return txn.PutFile(id, file.path, *std::move(current));
    }
  }
  if (current == file.after) return absl::OkStatus();
  if (file.path == "config" && current) return StageConfigAcrossMigration(txn, id, file, *current);
  return HookWriteConflict(file.path);
}

std::set<std::string> LinesOfHookFile(const std::optional<FileValue>& file) {
  if (!file) return {};
  return absl::StrSplit(file->content, '\n', absl::SkipEmpty());
}

// The file is a set of commits, so a hook's edit never conflicts with that of a push.
absl::Status StageShallowLines(Transaction& txn, const RepositoryId& id,
                               const HookWrites::File& file, bool removes) {
  const absl::StatusOr<FileValue> current = txn.ReadFile(id, file.path);
  if (!current.ok() && !absl::IsNotFound(current.status())) return current.status();
  FileValue value = current.value_or(FileValue());
  const auto before = LinesOfHookFile(file.before), after = LinesOfHookFile(file.after);
  std::set<std::string> lines = LinesOfHookFile(value);
  const size_t count = lines.size();
  if (removes) {
    std::erase_if(lines,
                  [&](const auto& line) { return before.contains(line) && !after.contains(line); });
  } else {
    absl::c_set_difference(after, before, std::inserter(lines, lines.end()));
  }
  if (lines.size() == count) return absl::OkStatus();
  if (lines.empty()) return txn.RemoveFile(id, file.path);
  value.content = absl::StrJoin(lines, "\n") + "\n";
  return txn.PutFile(id, file.path, std::move(value));
}

// A transaction takes one staged pack for each repository, so a further one is read like a written
// pack.
absl::Status AddHookPack(ActiveTransaction& txn, const RepositoryId& id,
                         const std::shared_ptr<ObjectStaging>& objects) {
  REPOTXN_RETURN_IF_ERROR(txn.Open(id));
  StagedRepository& repository = txn.changes().repositories.at(id);
  const auto pack = std::dynamic_pointer_cast<StagedObjects>(objects);
  if (pack == nullptr || !pack->has_pack() || repository.objects == nullptr)
    return txn.handle().AddPack(id, objects);
  REPOTXN_RETURN_IF_ERROR(PrepareToWrite(txn, id));
  const auto add = [&]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(pack->WritePack());
    const storage::StorePath file =
        pack->directory() / objects::PackFilePath(pack->pack_name(), objects::PathKind::kPack);
    REPOTXN_ASSIGN_OR_RETURN(const objects::InputSource bytes, objects::FileSource(txn.fs(), file));
    return AddWrittenPack(txn, &repository, bytes, pack->context().options.shallow.value_or(""))
        .status();
  };
  return txn.Read(add, &id);
}

absl::Status StageHookObjects(Transaction& txn, const RepositoryId& id, const HookWrites& writes) {
  // A commit must be listed before it arrives without its parents, and until they have arrived.
  for (const HookWrites::File& file : writes.files) {
    if (file.path == "shallow")
      REPOTXN_RETURN_IF_ERROR(StageShallowLines(txn, id, file, /*removes=*/false));
  }
  return writes.objects != nullptr ? AddHookPack(ActiveTransaction::Of(txn), id, writes.objects)
                                   : absl::OkStatus();
}

}  // namespace

absl::Status StageHookWrites(Transaction& txn, const RepositoryId& id, const HookWrites& writes,
                             std::vector<std::string>* left_out) {
  // A call that is refused has staged nothing, so the transaction can go on without it.
  const auto spare = [left_out](absl::string_view name, absl::Status status) {
    const bool is_refusal = absl::IsFailedPrecondition(status) || absl::IsInvalidArgument(status) ||
                            absl::IsAlreadyExists(status);
    if (left_out == nullptr || !is_refusal) return status;
    left_out->push_back(absl::StrCat(name, " (", storage::ClientMessage(status), ")"));
    return absl::OkStatus();
  };
  REPOTXN_RETURN_IF_ERROR(spare("objects", StageHookObjects(txn, id, writes)));
  // Deletions come first, since one name may make room for another.
  for (const bool deletions : {true, false}) {
    for (const CapturedRef& ref : writes.refs) {
      if (ref.after.is_absent() != deletions) continue;
      REPOTXN_RETURN_IF_ERROR(spare(ref.name.text(), StageHookRef(txn, id, ref)));
    }
  }
  for (const std::string& path : writes.made_directories) {
    absl::Status status = CheckHookPathIsFree(txn, id, path);
    if (status.ok()) status = txn.MakeDirectory(id, path);
    REPOTXN_RETURN_IF_ERROR(spare(path, status));
  }
  for (const HookWrites::File& file : writes.files) {
    REPOTXN_RETURN_IF_ERROR(
        spare(file.path, file.path == "shallow" ? StageShallowLines(txn, id, file, /*removes=*/true)
                                                : StageHookFile(txn, id, file)));
  }
  for (size_t i = writes.removed_directories.size(); i-- > 0;) {
    const std::string& path = writes.removed_directories[i];
    absl::Status status = CheckHookPathIsFree(txn, id, path);
    if (status.ok()) status = txn.RemoveDirectory(id, path);
    // Somebody else has removed it, or put something into it.
    if (!absl::IsNotFound(status) && !absl::IsFailedPrecondition(status)) {
      REPOTXN_RETURN_IF_ERROR(status);
    }
  }
  return absl::OkStatus();
}

}  // namespace repotxn::txn
