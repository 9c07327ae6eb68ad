// Which files of a repository hold its refs, and whether they are intact.
//
// The functions take no locks. They tolerate a batch that is written meanwhile, but a conversion
// can look like damage. Errors are those of the file system. Thread-safe.
#ifndef REPOTXN_REFS_REF_INSPECTION_H_
#define REPOTXN_REFS_REF_INSPECTION_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "refs/ref_backend.h"
#include "refs/ref_error.h"

namespace repotxn::refs {

// Whether `name`, a path inside a repository of `backend`, is a place for refs.
bool IsRefStorage(const RefBackend& backend, absl::string_view name);

// A `rule` completes a sentence that begins with the name of its file.
struct RefStorageReport {
  // Null if the refs do not load, or if the backend has no linked files.
  std::shared_ptr<const RefImage> image;
  // Files whose damage hides or changes refs.
  std::vector<RefFileDamage> of_refs;
  // Files that only mark the format. An unfinished conversion also leaves them wrong.
  std::vector<RefFileDamage> of_markers;
};
// Reads nothing unless the backend has linked files. Other files can be judged one by one.
absl::StatusOr<RefStorageReport> InspectRefStorage(const RefBackend& backend,
                                                   storage::FileSystem& fs,
                                                   const storage::StorePath& repository,
                                                   ObjectFormat format);

// The file from which the ref `name` gets its value. It reads all refs again. Requires a backend
// with linked files.
std::string FileOfRef(const RefBackend& backend, storage::FileSystem& fs,
                      const storage::StorePath& repository, ObjectFormat format,
                      absl::string_view name);

// A file that the backend does not use although it continues the refs where they end. Either a
// batch was interrupted, or the newest refs have been lost.
absl::StatusOr<std::optional<std::string>> FindUnusedNewerRefs(const RefBackend& backend,
                                                               storage::FileSystem& fs,
                                                               const storage::StorePath& repository,
                                                               ObjectFormat format);

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_REF_INSPECTION_H_
