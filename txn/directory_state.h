// What stands in a repository's directory, by path: kinds and identities, not contents.
//
// Taken when a write snapshot has been made and again when its children have ended; the difference is what they did
// (txn/capture.h). A file that Git replaces has another inode afterwards, so the cost of both looks does not depend on
// how large the files are.
//
// Thread-compatible.
#ifndef REPOTXN_TXN_DIRECTORY_STATE_H_
#define REPOTXN_TXN_DIRECTORY_STATE_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/file_system.h"
#include "storage/store_path.h"
#include "txn/capture.h"

namespace repotxn::refs {
class RefCopy;
}  // namespace repotxn::refs

namespace repotxn::txn {

struct DirectoryItem {
  storage::FileKind kind = storage::FileKind::kRegular;
  // Of regular files only; zero for everything else.
  uint32_t mode = 0;       // permission bits
  int64_t size = 0;        // bytes
  uint64_t inode = 0;
  int64_t link_count = 0;
  absl::Time modified;
};

// Whether two looks saw one file that nobody wrote between them. A link more or less is no difference.
bool IsUntouched(const DirectoryItem& before, const DirectoryItem& after);

// By path inside the directory, "a/b"; the directory itself is not listed.
using DirectoryState = std::map<std::string, DirectoryItem>;

// Walks the directory; symlinks are listed, never followed. Nobody changes it meanwhile.
//
// Errors: those of the file system; kInvalidArgument for a path that is longer than a store path may be.
absl::StatusOr<DirectoryState> ReadDirectoryState(storage::FileSystem& fs, const storage::StorePath& directory);

// What differs between two looks at a directory. Whether a replaced file has another content, and a
// touched ref another value, is for whoever can read them. Paths are taken to be those of the files
// ref format, except for those that `refs` claims.
struct DirectoryDifference {
  std::vector<std::string> put_files, removed_files;               // sorted
  std::vector<std::string> made_directories, removed_directories;  // sorted: parents first
  std::set<std::string> touched_refs;                              // "HEAD", and files below refs/
  bool packed_refs_touched = false;
  std::vector<std::string> loose_objects;  // "aa/bb…", below objects/
  std::vector<std::string> packs;          // stems, below objects/pack/
  std::vector<ForeignChange> foreign;      // without ids
  std::set<std::string> claimed;           // created, changed or removed; for RefCopy::Compare()
};
DirectoryDifference DiffDirectories(const DirectoryState& before, const DirectoryState& after,
                                    ObjectFormat format, const refs::RefCopy* refs = nullptr);

// Values by ref name, HEAD included; absent refs need not be listed.
using RefValues = std::map<std::string, refs::RefValue>;
// Refs whose values differ, sorted by name. Names that are no ref names are skipped: they are
// foreign.
std::vector<CapturedRef> DiffRefs(const RefValues& before, const RefValues& after);

// kFailedPrecondition that carries the list, and names the first of it for people.
absl::Status ForeignChangesError(const std::vector<ForeignChange>& changes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_DIRECTORY_STATE_H_
