// Reads a file from its begin to its end, once, for its size and SHA-256.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_FILE_DIGEST_H_
#define REPOTXN_STORAGE_FILE_DIGEST_H_

#include <cstdint>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/file_system.h"

namespace repotxn::storage {

struct FileDigest {
  int64_t size = 0;
  std::string sha256;  // kSha256Bytes
};

// `take` gets the bytes as they are read, 256 KiB at a time; its error ends the reading and is returned.
absl::StatusOr<FileDigest> ReadThrough(const ReadableFile& file, absl::FunctionRef<absl::Status(absl::string_view)> take);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_FILE_DIGEST_H_
