// The files that make older versions of Git recognize a reftable repository and keep out of it:
// HEAD points to an invalid name, and refs/heads is a regular file.
//
// They also tell which format a directory has. Either one is enough, so that damage to the other
// does not make the repository look like an empty one in the files format. A conversion writes HEAD
// first and replaces it last, so the format changes with that one rename.
//
// Errors: those of the file system. Thread-safe.
#ifndef REPOTXN_REFS_REFTABLE_STUBS_H_
#define REPOTXN_REFS_REFTABLE_STUBS_H_

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/file_system.h"

namespace repotxn::refs::reftable {

inline constexpr absl::string_view kHeadStub = "ref: refs/heads/.invalid\n";
inline constexpr absl::string_view kBranchesStubPath = "refs/heads";
inline constexpr absl::string_view kBranchesStub = "this repository uses the reftable format\n";

absl::StatusOr<bool> HasHeadStub(storage::FileSystem& fs, const storage::StorePath& repository);
absl::StatusOr<bool> HasStubs(storage::FileSystem& fs, const storage::StorePath& repository);
// Does nothing unless refs/heads is a regular file and reftable/ exists.
absl::Status RemoveBranchesStub(storage::FileSystem& fs, const storage::StorePath& repository);

}  // namespace repotxn::refs::reftable

#endif  // REPOTXN_REFS_REFTABLE_STUBS_H_
