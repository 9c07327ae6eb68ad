// The ref backend for Git's traditional format: one file per loose ref, and packed-refs.
//
// A batch edits packed-refs first, then removes loose files, then writes loose files, so that no
// name ever shows an older value than before. Only packed-refs is synced, because its other lines
// are stored nowhere else. Recovery writes the loose files again from the log.
#ifndef REPOTXN_REFS_FILES_BACKEND_H_
#define REPOTXN_REFS_FILES_BACKEND_H_

#include <memory>

#include "absl/status/status.h"
#include "refs/packed_refs.h"
#include "refs/ref_backend.h"
#include "refs/ref_directory.h"

namespace repotxn::refs {

const RefBackend& FilesBackend();

// An image with only these refs.
std::shared_ptr<const RefImage> ImageOfPackedRefs(PackedRefs packed);

// Whether `writes`, which are sorted, include `name`.
bool IsWritten(absl::Span<const RefWrite> writes, absl::string_view name);

// For conversions: kDataLoss without HEAD, because the result would not be a repository.
absl::Status RequireHead(const RefImage::Singles& singles);

// For conversions: removes the files of all loose refs below refs/ except those in `kept`, and sets
// aside whatever else is there. The stub refs/heads stays. Errors: those of the file system.
absl::Status RemoveLooseRefs(RefDirectory& directory, ObjectFormat format,
                             const RefImage::Singles& kept);

}  // namespace repotxn::refs

#endif  // REPOTXN_REFS_FILES_BACKEND_H_
