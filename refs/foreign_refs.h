// The refs of a repository that another program has maintained, on their way into a store.
//
// Nobody may write the directory meanwhile. Errors are those of the file system. Thread-safe.
#ifndef REPOTXN_REFS_FOREIGN_REFS_H_
#define REPOTXN_REFS_FOREIGN_REFS_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "refs/ref_image.h"
#include "storage/file_system.h"
#include "storage/ref_format.h"

namespace repotxn::refs {

struct RefFinding {
  std::string name;  // of a file or a ref
  std::string reason;
  bool has_remedy = false;  // The reason ends with what to do.
};

struct ForeignRefs {
  // Set if there are no faults. It has a HEAD.
  std::shared_ptr<const RefImage> image;
  // What would make a store lose a ref, or see other refs than Git does.
  std::vector<RefFinding> faults;
  // Records that a store does not keep and that keep no objects alive, such as ORIG_HEAD.
  std::vector<RefFinding> dropped;
  // Whether the backend's own directory may hold more than the refs, such as reflogs.
  bool has_originals = false;
};

// Reads all refs. `declared` is the format in `config`, which is the one that Git uses.
absl::StatusOr<ForeignRefs> ReadForeignRefs(storage::FileSystem& fs,
                                            const storage::StorePath& repository,
                                            ObjectFormat format, RefFormat declared);

// Whether `path` is below refs/ and has a name like .DS_Store, which Git passes over in silence.
bool IsHiddenAmongRefs(absl::string_view path);

// The text of a packed-refs file without the refs whose names Git does not allow, and therefore
// does not serve. Appends them to `removed`. Every other line stays, even a malformed one.
std::string WithoutInvalidPackedNames(absl::string_view text, ObjectFormat format,
                                      std::vector<RefFinding>* removed);

// Removes such refs, loose or packed, and hidden files from a private copy of a repository. Returns
// what it removed. Syncs nothing.
absl::StatusOr<std::vector<RefFinding>> RemoveRefsThatGitIgnores(storage::FileSystem& fs,
                                                                 const storage::StorePath& copy,
                                                                 ObjectFormat format);

// The reason of the fault for a directory whose stubs contradict its `config`.
std::string DescribeFormatMismatch(RefFormat declared);

// The signs of a `git refs migrate` that did not finish. The refs that Git sees may then be only a
// part of the repository's.
absl::StatusOr<std::vector<RefFinding>> FindMigrationLeftovers(storage::FileSystem& fs,
                                                               const storage::StorePath& repository,
                                                               RefFormat declared);

// Saves the backend's own directory under the same name in `kept`, which must exist durably. The
// files that hold the refs are copied, and the others are moved. Durable on return.
//
// After an error or a crash, call it again before the refs are written. Once it has succeeded, it
// does nothing. `note_sync` gets the result of each sync, and returns it.
absl::Status KeepOriginalRefs(storage::FileSystem& fs, const storage::StorePath& repository,
                              const storage::StorePath& kept,
                              absl::FunctionRef<absl::Status(absl::Status)> note_sync);

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_FOREIGN_REFS_H_
