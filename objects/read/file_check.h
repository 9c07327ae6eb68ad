// Verifies the files below objects/ that carry their own checksum.
//
// This detects bytes that changed after the file was written. It does not validate what was
// written. Each file is read once, in bounded memory. Thread-safe.
#ifndef REPOTXN_OBJECTS_FILE_CHECK_H_
#define REPOTXN_OBJECTS_FILE_CHECK_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "objects/format/git_path.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Called with the size of each read. It may sleep; an error ends the verification.
using ReadPacer = std::function<absl::Status(int64_t bytes)>;

// In the following functions `name` is relative to the repository.

// "pack-<hex>" for a checksummed file of a pack; otherwise empty.
std::string PackOfFile(absl::string_view name);
// The object that a loose object file holds.
std::optional<ObjectId> LooseObjectOfFile(absl::string_view name);
// True for the files of packs, loose objects and derived indexes.
bool IsObjectFile(absl::string_view name);

// Verifies the file at `path` as the content of `name`. Requires IsObjectFile(name).
// Errors: kDataLoss if it is damaged; those of `fs` and `pacer`.
absl::Status VerifyObjectFile(storage::FileSystem& fs, const storage::StorePath& path,
                              absl::string_view name, const ReadPacer& pacer = {});

// The same for the file `pack` + `suffix` in `directory`.
absl::Status VerifyPackFile(storage::FileSystem& fs, const storage::StorePath& directory,
                            absl::string_view pack, absl::string_view suffix,
                            const ReadPacer& pacer = {});
inline absl::Status VerifyPackFile(storage::FileSystem& fs, const storage::StorePath& directory,
                                   absl::string_view pack, PathKind kind,
                                   const ReadPacer& pacer = {}) {
  return VerifyPackFile(fs, directory, pack, PackSuffix(kind), pacer);
}

// Verifies the packs, indexes and loose files of the object directory that hold any of `ids`.
absl::Status VerifyFilesHolding(storage::FileSystem& fs, const storage::StorePath& objects,
                                absl::Span<const ObjectId> ids, const ReadPacer& pacer);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_FILE_CHECK_H_
