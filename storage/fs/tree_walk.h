// Visits everything below a directory.
//
//   TreeWalk walk(fs, root);
//   while (walk.Next()) {
//     if (walk.relative() == "objects") walk.Prune();
//   }
//   return walk.status();
//
// The order is depth first and by name, with a directory before its entries. Symbolic links are
// visited and not followed. The only call that the walk makes is one List() for each directory, in
// the Next() after the directory's visit, so a caller may create or change it first. An entry may
// be gone by the time it is visited. To stop early, leave the loop. There is no recursion.
//
// Thread-compatible. The file system must outlive the walk.
#ifndef REPOTXN_STORAGE_FS_TREE_WALK_H_
#define REPOTXN_STORAGE_FS_TREE_WALK_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/file_system.h"

namespace repotxn::storage {

// Which directories count as empty when they cannot be listed.
enum class Vanished : uint8_t {
  kNone,
  kMissing,            // kNotFound
  kMissingOrReplaced,  // also kFailedPrecondition: a file has taken its place, or a parent's
};

// FileSystem::List(), but a directory that has vanished has no entries.
absl::StatusOr<std::vector<DirectoryEntry>> ListOrEmpty(FileSystem& fs, const StorePath& directory,
                                                        Vanished vanished = Vanished::kMissing);
// ReadFile(), but a file that is missing is empty.
absl::StatusOr<std::string> ReadOrEmpty(FileSystem& fs, const StorePath& path,
                                        int64_t bytes_max = 1 << 30);
// Also syncs each directory above, because whoever created them may have died before doing so.
absl::Status SyncWithAncestors(FileSystem& fs, const StorePath& directory);

struct TreeWalkOptions {
  Vanished vanished = Vanished::kNone;
  bool needs_root = false;            // `vanished` does not apply to the root.
  bool skips_long_paths = false;      // Otherwise a path that StorePath refuses ends the walk.
  bool visits_root = false;           // It is visited as a directory, whatever it is.
  bool revisits_directories = false;  // After its entries, unless it was pruned or had vanished.
};

class TreeWalk {
 public:
  using Lister = std::function<absl::StatusOr<std::vector<DirectoryEntry>>(const StorePath&)>;

  TreeWalk(FileSystem& fs, StorePath root, TreeWalkOptions options = {});
  // For a view of a file system. Entries are visited in the order in which `list` returns them.
  TreeWalk(Lister list, StorePath root, TreeWalkOptions options = {});
  TreeWalk(const TreeWalk&) = delete;
  TreeWalk& operator=(const TreeWalk&) = delete;
  // Asserts that an error was read, since a walk that failed looks like that of a smaller tree.
  ~TreeWalk();

  // Moves to the next entry. False at the end and after an error.
  bool Next();
  // The error that ended the walk: that of List(), or kInvalidArgument for a path that is too long.
  absl::Status status();

  // The current entry, valid until Next().
  const StorePath& path() const { return path_; }
  const std::string& relative() const { return relative_; }  // to the root
  FileKind kind() const { return kind_; }                    // as listed
  size_t depth() const { return levels_.size(); }            // 1 for the entries of the root
  bool is_revisit() const { return is_revisit_; }
  // Where the current entry belongs in a copy of the tree at `root`.
  absl::StatusOr<StorePath> PathBelow(const StorePath& root) const;

  // Leaves out what is below the current entry.
  void Prune() { descends_ = false; }
  // Takes the entries of `directory` as those of the current entry, whatever its kind. This follows
  // a symbolic link, and the caller must detect loops.
  void DescendInto(StorePath directory);

 private:
  struct Level {
    StorePath directory;
    size_t relative_bytes;
    std::vector<DirectoryEntry> entries;
    size_t next = 0;
  };

  void Descend();

  const Lister list_;
  const TreeWalkOptions options_;
  std::vector<Level> levels_;
  StorePath path_;
  std::string relative_;
  FileKind kind_ = FileKind::kDirectory;
  bool is_root_next_;
  bool descends_ = true;
  bool is_revisit_ = false;
  absl::Status status_;
  bool has_unread_error_ = false;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_FS_TREE_WALK_H_
