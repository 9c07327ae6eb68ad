#include "storage/fs/tree_walk.h"

#include <utility>

#include "storage/base/check.h"

namespace repotxn::storage {
namespace {

bool CountsAsEmpty(const absl::Status& listed, Vanished vanished) {
  return (vanished != Vanished::kNone && absl::IsNotFound(listed)) ||
         (vanished == Vanished::kMissingOrReplaced && absl::IsFailedPrecondition(listed));
}

}  // namespace

absl::StatusOr<std::vector<DirectoryEntry>> ListOrEmpty(FileSystem& fs, const StorePath& directory,
                                                        Vanished vanished) {
  auto entries = fs.List(directory);
  if (CountsAsEmpty(entries.status(), vanished)) return std::vector<DirectoryEntry>();
  return entries;
}

absl::StatusOr<std::string> ReadOrEmpty(FileSystem& fs, const StorePath& path, int64_t bytes_max) {
  absl::StatusOr<std::string> content = ReadFile(fs, path, bytes_max);
  return absl::IsNotFound(content.status()) ? std::string() : std::move(content);
}

absl::Status SyncWithAncestors(FileSystem& fs, const StorePath& directory) {
  absl::Status synced = fs.SyncDirectory(directory);
  return synced.ok() && !directory.IsRoot() ? SyncWithAncestors(fs, directory.Parent()) : synced;
}

TreeWalk::TreeWalk(FileSystem& fs, StorePath root, TreeWalkOptions options)
    : TreeWalk([&fs](const StorePath& path) { return fs.List(path); }, std::move(root), options) {}

TreeWalk::TreeWalk(Lister list, StorePath root, TreeWalkOptions options)
    : list_(std::move(list)),
      options_(options),
      path_(std::move(root)),
      is_root_next_(options.visits_root) {}

TreeWalk::~TreeWalk() { REPOTXN_DCHECK(!has_unread_error_); }

bool TreeWalk::Next() {
  if (std::exchange(is_root_next_, false)) return true;
  if (std::exchange(descends_, false)) Descend();
  while (status_.ok() && !levels_.empty()) {
    Level& level = levels_.back();
    relative_.resize(level.relative_bytes);
    is_revisit_ = level.next == level.entries.size();
    if (is_revisit_) {
      path_ = std::move(level.directory);
      kind_ = FileKind::kDirectory;
      levels_.pop_back();
      if (options_.revisits_directories && (options_.visits_root || !levels_.empty())) return true;
      continue;
    }
    const DirectoryEntry& entry = level.entries[level.next++];
    absl::StatusOr<StorePath> path = level.directory.Child(entry.name);
    if (path.ok()) {
      path_ = *std::move(path);
      relative_.append(relative_.empty() ? "" : "/").append(entry.name);
      kind_ = entry.kind;
      descends_ = kind_ == FileKind::kDirectory;
      return true;
    }
    if (!options_.skips_long_paths) status_ = path.status();
  }
  has_unread_error_ = !status_.ok();
  return false;
}

void TreeWalk::Descend() {
  auto entries = list_(path_);
  const bool is_needed = options_.needs_root && levels_.empty();
  if (entries.ok()) {
    levels_.push_back({std::move(path_), relative_.size(), *std::move(entries)});
  } else if (is_needed || !CountsAsEmpty(entries.status(), options_.vanished)) {
    status_ = entries.status();
  }
}

absl::Status TreeWalk::status() {
  has_unread_error_ = false;
  return status_;
}

absl::StatusOr<StorePath> TreeWalk::PathBelow(const StorePath& root) const {
  return relative_.empty() ? root : root.Child(relative_);
}

void TreeWalk::DescendInto(StorePath directory) {
  REPOTXN_DCHECK(!is_revisit_);
  path_ = std::move(directory);
  descends_ = true;
}

}  // namespace repotxn::storage
