#include "txn/staging/staged_view.h"

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "objects/write/quarantine.h"
#include "refs/ref_copy.h"
#include "storage/status_macros.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/visible_objects.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

// More staged refs than this go to packed-refs, since one file is then cheaper than many.
constexpr size_t kShownLooseRefsMax = 1000;

// Writes the ordinary files of a copy.
class CopiedFiles {
 public:
  CopiedFiles(storage::FileSystem& fs, storage::StorePath directory, RefFormat format)
      : fs_(fs), directory_(std::move(directory)), backend_(refs::RefBackend::Of(format)) {}

  // Gives everything below `parent` the state that it had at `at`, a snapshot in use.
  absl::Status Restore(RepositoryState& live, wal::Lsn at, const std::string& parent) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> then, live.ListDirectory(parent, at));
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath copied,
                             parent.empty() ? directory_ : directory_.Child(parent));
    REPOTXN_ASSIGN_OR_RETURN(const auto now, fs_.List(copied));
    std::set<std::string> names(then.begin(), then.end());
    for (const storage::DirectoryEntry& entry : now) names.insert(entry.name);
    for (const std::string& name : names) {
      const std::string path = parent.empty() ? name : absl::StrCat(parent, "/", name);
      if (!IsShown(path)) continue;
      const absl::StatusOr<FileState> state = live.ReadFile(path, at);
      // No snapshot has symlinks or special files.
      if (absl::IsInvalidArgument(state.status())) continue;
      REPOTXN_RETURN_IF_ERROR(state.status());
      REPOTXN_RETURN_IF_ERROR(Write(path, *state));
      if (state->kind == FileState::Kind::kDirectory)
        REPOTXN_RETURN_IF_ERROR(Restore(live, at, path));
    }
    return absl::OkStatus();
  }

  // Parents have to be written before what they hold.
  absl::Status Write(const std::string& path, const FileState& state) {
    if (!IsShown(path)) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const storage::StorePath file, directory_.Child(path));
    const absl::StatusOr<storage::FileInfo> old = fs_.Stat(file);
    const bool is_directory = state.kind == FileState::Kind::kDirectory;
    if (old.ok()) {
      if (is_directory && old->kind == storage::FileKind::kDirectory) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs_, file));
    } else if (!absl::IsNotFound(old.status()) && !absl::IsFailedPrecondition(old.status())) {
      // The second code means that a file has taken the place of a parent.
      return old.status();
    }
    if (state.kind == FileState::Kind::kAbsent) return absl::OkStatus();
    if (is_directory) return storage::MakeDirectories(fs_, file);
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs_, file.Parent()));
    return storage::WriteFile(fs_, file, *state.content, state.mode);
  }

 private:
  bool IsShown(const std::string& path) const {
    return CheckWritablePath(path).ok() && !IsLeftOutOfSnapshots(path) && !backend_.Owns(path);
  }

  storage::FileSystem& fs_;
  const storage::StorePath directory_;
  const refs::RefBackend& backend_;
};

// The value at `at` of every ref that may have changed since.
absl::StatusOr<std::map<std::string, refs::RefState>> RefsBeforeLaterEntries(RepositoryState& live,
                                                                             wal::Lsn at) {
  std::map<std::string, refs::RefState> states;
  for (const auto& [text, newest] : live.RefVersionsAt(wal::Lsn::Max())) {
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefName name, refs::RefName::Parse(text));
    REPOTXN_ASSIGN_OR_RETURN(states[text].value, live.ReadRef(name, at));
  }
  return states;
}

}  // namespace

absl::StatusOr<std::shared_ptr<const refs::RefImage>> ShowRefsAndFiles(
    ActiveTransaction& txn, const StagedRepository& repository, const LinkedCopy& copy,
    const RefValues& staged_refs) {
  storage::FileSystem& fs = txn.fs();
  const wal::Lsn at = txn.snapshot_lsn();
  std::map<std::string, refs::RefState> states;
  RefFormat format = copy.refs->backend().format();
  if (copy.is_ahead) {
    REPOTXN_ASSIGN_OR_RETURN(states, RefsBeforeLaterEntries(*repository.live, at));
    REPOTXN_ASSIGN_OR_RETURN(format, repository.live->RefFormatAt(at));
  }
  format = repository.ref_format.value_or(format);
  for (const auto& [name, value] : staged_refs) {
    const bool is_packed =
        staged_refs.size() > kShownLooseRefsMax && value.is_object() && name != "HEAD";
    states[name] = {.value = value, .is_packed = is_packed};
  }

  // Only a change of the format peels tags.
  const auto peel = [&](const ObjectId& oid) -> absl::StatusOr<ObjectId> {
    REPOTXN_ASSIGN_OR_RETURN(const auto lookup, ObjectsOf(txn, repository));
    if (lookup == nullptr) return ObjectId();
    REPOTXN_ASSIGN_OR_RETURN(const auto peeled, lookup->Peel(oid));
    return peeled.tags > 0 ? peeled.oid : ObjectId();
  };
  REPOTXN_ASSIGN_OR_RETURN(
      auto image, refs::WriteCopiedRefs(fs, copy.directory, copy.refs, states, format, peel));

  CopiedFiles files(fs, copy.directory, format);
  if (copy.is_ahead) REPOTXN_RETURN_IF_ERROR(files.Restore(*repository.live, at, ""));
  static_assert(wal::kNoteFields == 9, "Show the staged change in a snapshot.");
  for (const auto& [path, state] : repository.files)
    REPOTXN_RETURN_IF_ERROR(files.Write(path, state));
  return image;
}

bool HasStagedObjects(const StagedChanges& changes) {
  return absl::c_any_of(changes.repositories, [](const auto& entry) {
    const StagedRepository& repository = entry.second;
    return repository.has_new_objects() || !repository.packs.empty() || repository.alternates;
  });
}

absl::Status ShowObjects(ActiveTransaction& txn, const RepositoryId& id,
                         const storage::StorePath& directory) {
  REPOTXN_ASSIGN_OR_RETURN(const auto chain, LinkGraph(txn).Chain(id));
  REPOTXN_ASSIGN_OR_RETURN(const auto directories, ObjectDirectories(txn, chain));
  return objects::BorrowFrom(txn.fs(), directory, directories);
}

}  // namespace repotxn::txn
