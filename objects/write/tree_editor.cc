#include "objects/write/tree_editor.h"

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "objects/format/input_errors.h"
#include "objects/write/checkout_rules.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

// Bounds the recursion.
constexpr size_t kEditDepthMax = 256;
// Each takes some 600 bytes of memory, so together they take less than kBatchBytesMax.
constexpr int64_t kEditedDirectoriesMax = 500'000;

struct EditedEntry;
using EditedEntries = std::map<std::string, EditedEntry>;

struct EditedEntry {
  EntryMode mode = EntryMode::kDirectory;
  ObjectId oid = {};  // empty for a new directory
  bool is_changed = false;
  std::unique_ptr<EditedEntries> children = nullptr;  // set once an edit enters the directory
};

absl::Status OpenForEdit(ObjectSource& source, EditedEntry* directory) {
  if (directory->children != nullptr) return absl::OkStatus();
  directory->children = std::make_unique<EditedEntries>();
  directory->is_changed = true;
  if (directory->oid.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, MustExist(LoadTree(source, directory->oid)));
  for (const TreeEntry& entry : entries) {
    // Choosing one of two entries would silently drop a file.
    if (!directory->children->emplace(entry.name, EditedEntry{entry.mode, entry.oid}).second)
      return InvalidInput("entry in the base tree", entry.name, "each name only once");
  }
  return absl::OkStatus();
}

// `old` is null if the path is new.
absl::StatusOr<EditedEntry> EntryAfter(const TreeEdit& edit, const EditedEntry* old,
                                       ObjectBatch* batch) {
  using enum EntryMode;
  const bool was_executable = old != nullptr && old->mode == kExecutable;
  EditedEntry entry{edit.mode.value_or(was_executable ? kExecutable : kFile), edit.oid, true};
  if (old != nullptr && (old->mode == kDirectory) != (entry.mode == kDirectory)) {
    return absl::FailedPreconditionError(absl::StrCat("path ", QuoteInput(edit.path),
                                                      old->mode == kDirectory ? " is" : " is not",
                                                      " a directory: remove it first"));
  }
  if (old != nullptr && edit.keeps_kind && !edit.mode &&
      (old->mode == kSymlink || old->mode == kSubmodule)) {
    return absl::FailedPreconditionError(absl::StrCat(
        QuoteInput(edit.path), " is a ", old->mode == kSymlink ? "symbolic link" : "submodule",
        ": expected a `mode` to replace it"));
  }
  if (edit.kind == TreeEdit::Kind::kSetMode) {
    REPOTXN_DCHECK(old != nullptr);
    const auto is_blob = [](EntryMode mode) { return mode != kDirectory && mode != kSubmodule; };
    if (!edit.mode || !is_blob(entry.mode))
      return InvalidInput("mode of", edit.path, "a file, an executable or a symlink");
    if (!is_blob(old->mode))
      return absl::FailedPreconditionError(
          absl::StrCat("path ", QuoteInput(edit.path), " is a submodule"));
    entry.oid = old->oid;
  } else if (edit.kind != TreeEdit::Kind::kPut) {
    REPOTXN_RETURN_IF_ERROR(CheckEntryId(edit.path, entry.oid, batch->format()));
    // A later edit may enter it.
    if (entry.mode == kDirectory)
      REPOTXN_RETURN_IF_ERROR(batch->CheckLink(entry.oid, ObjectType::kTree));
  } else if (entry.mode == kDirectory || entry.mode == kSubmodule) {
    return InvalidInput("mode for the content of", edit.path, "a file, an executable or a symlink");
  } else {
    REPOTXN_ASSIGN_OR_RETURN(entry.oid, batch->Add(ObjectType::kBlob, edit.content));
  }
  const bool was_same_link = old != nullptr && old->mode == kSymlink && old->oid == entry.oid;
  if (entry.mode == kSymlink && !was_same_link) {
    REPOTXN_RETURN_IF_ERROR(batch->CheckLink(entry.oid, ObjectType::kBlob));
    REPOTXN_RETURN_IF_ERROR(CheckNewLinkTarget(*batch, entry.oid, edit.path));
  }
  return entry;
}

// `names` is the rest of the edit's path below `directory`. What it removes goes to `*removed`.
absl::Status ApplyBelow(const TreeEdit& edit, absl::Span<const absl::string_view> names,
                        EditedEntry* directory, EditedEntry* removed, ObjectBatch* batch) {
  REPOTXN_RETURN_IF_ERROR(OpenForEdit(*batch, directory));
  const auto [at, is_new] = directory->children->try_emplace(std::string(names.front()));
  EditedEntry& child = at->second;
  const bool is_blocked = names.size() > 1 && child.mode != EntryMode::kDirectory;
  const bool needs_entry =
      edit.kind == TreeEdit::Kind::kRemove || edit.kind == TreeEdit::Kind::kSetMode;
  if (needs_entry && (is_new || is_blocked))
    return absl::NotFoundError(absl::StrCat("path ", QuoteInput(edit.path), " does not exist"));
  if (is_blocked) {
    return absl::FailedPreconditionError(absl::StrCat("cannot write ", QuoteInput(edit.path), ": ",
                                                      QuoteInput(names.front()),
                                                      " is not a directory"));
  }
  if (is_new) REPOTXN_RETURN_IF_ERROR(CheckNewName(names.front(), edit.path));
  if (names.size() > 1) {
    REPOTXN_RETURN_IF_ERROR(ApplyBelow(edit, names.subspan(1), &child, removed, batch));
    if (child.children->empty()) directory->children->erase(at);
  } else if (edit.kind == TreeEdit::Kind::kRemove) {
    *removed = std::move(child);
    directory->children->erase(at);
  } else if (edit.kind == TreeEdit::Kind::kMove && !is_new) {
    return absl::AlreadyExistsError(absl::StrCat("cannot move ", QuoteInput(edit.from), ": ",
                                                 QuoteInput(edit.path), " exists"));
  } else {
    REPOTXN_ASSIGN_OR_RETURN(child, EntryAfter(edit, is_new ? nullptr : &child, batch));
  }
  return absl::OkStatus();
}

absl::StatusOr<ObjectId> WriteEdited(const EditedEntry& entry, ObjectBatch* batch) {
  if (entry.children == nullptr) return entry.oid;
  std::vector<TreeEntry> entries;
  std::vector<TreeEntry> changed;
  for (const auto& [name, child] : *entry.children) {
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId oid, WriteEdited(child, batch));
    entries.push_back({name, child.mode, oid});
    if (child.is_changed) changed.push_back(entries.back());
  }
  return batch->AddEditedTree(std::move(entries), changed);
}

absl::Status ApplyEdit(const TreeEdit& edit, EditedEntry* root, EditedEntry* removed,
                       ObjectBatch* batch) {
  REPOTXN_ASSIGN_OR_RETURN(const auto names, SplitTreePath(edit.path));
  if (names.size() > kEditDepthMax)
    return InvalidInput("path", edit.path, absl::StrCat("at most ", kEditDepthMax, " components"));
  return ApplyBelow(edit, names, root, removed, batch);
}

absl::Status ApplyMove(TreeEdit edit, EditedEntry* root, ObjectBatch* batch) {
  if (edit.path.starts_with(edit.from + "/"))
    return InvalidInput("target of a move", edit.path, "a path outside of what is moved");
  EditedEntry moved;
  REPOTXN_RETURN_IF_ERROR(ApplyEdit(TreeEdit::Remove(edit.from), root, &moved, batch));
  // An edited directory is written first, because moves could otherwise nest edits without end.
  REPOTXN_ASSIGN_OR_RETURN(edit.oid, WriteEdited(moved, batch));
  edit.mode = moved.mode;
  return ApplyEdit(edit, root, &moved, batch);
}

// The batch would refuse too, but only after it has copied up to its limit.
absl::Status CheckContentFits(absl::Span<const TreeEdit> edits) {
  const auto count = [edits](auto is_counted) {
    int64_t bytes = 0;
    for (const TreeEdit& edit : edits) {
      if (edit.kind == TreeEdit::Kind::kPut && is_counted(edit.content))
        bytes += PendingObjects::kMapNodeBytes + std::ssize(edit.content);
    }
    return bytes;
  };
  if (count([](absl::string_view) { return true; }) <= kBatchBytesMax) return absl::OkStatus();
  absl::flat_hash_set<absl::string_view> seen;
  return CheckBatchBytes(
      count([&seen](absl::string_view content) { return seen.insert(content).second; }));
}

}  // namespace

int64_t CountEditedDirectories(absl::Span<const TreeEdit> edits) {
  std::vector<absl::string_view> paths;
  paths.reserve(edits.size());
  for (const TreeEdit& edit : edits) {
    paths.emplace_back(edit.path);
    if (!edit.from.empty()) paths.emplace_back(edit.from);
  }
  std::ranges::sort(paths);
  // The paths below one directory are now neighbors, so only the first of them counts it.
  int64_t directories = 0;
  absl::string_view last;
  for (const absl::string_view path : paths) {
    directories += std::count(std::ranges::mismatch(path, last).in1, path.end(), '/');
    last = path;
  }
  return directories;
}

absl::StatusOr<ObjectId> ApplyTreeEdits(const ObjectId& base, absl::Span<const TreeEdit> edits,
                                        ObjectBatch* batch) {
  REPOTXN_RETURN_IF_ERROR(CheckContentFits(edits));
  if (CountEditedDirectories(edits) > kEditedDirectoriesMax) {
    return absl::OutOfRangeError(
        absl::StrCat("the edits touch too many directories: expected at most ",
                     kEditedDirectoriesMax, " in one call"));
  }
  EditedEntry root{.oid = base};
  REPOTXN_RETURN_IF_ERROR(OpenForEdit(*batch, &root));
  for (const TreeEdit& edit : edits) {
    EditedEntry removed;
    REPOTXN_RETURN_IF_ERROR(edit.kind == TreeEdit::Kind::kMove
                                ? ApplyMove(edit, &root, batch)
                                : ApplyEdit(edit, &root, &removed, batch));
  }
  return WriteEdited(root, batch);
}

}  // namespace repotxn::objects
