// A file without a name, for data that is too large for memory. It disappears when it is destroyed
// or the process dies, and is never synced. Calls on disjoint ranges may be concurrent.
#ifndef REPOTXN_STORAGE_TEMPORARY_FILE_H_
#define REPOTXN_STORAGE_TEMPORARY_FILE_H_

#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "storage/os/descriptor.h"

namespace repotxn::storage {

class TemporaryFile {
 public:
  // Creates one on the file system of `directory`. Returns kResourceExhausted if that has fewer
  // than `free_bytes_min` available.
  static absl::StatusOr<TemporaryFile> Create(const std::string& directory, int64_t free_bytes_min);

  // Both transfer all of the bytes or fail.
  absl::Status WriteAt(int64_t offset, absl::string_view bytes);
  absl::Status ReadAt(int64_t offset, absl::Span<char> out);

  // The space that is available on its file system.
  absl::StatusOr<int64_t> FreeBytes() const;

 private:
  explicit TemporaryFile(OwnedDescriptor file) : file_(std::move(file)) {}

  OwnedDescriptor file_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_TEMPORARY_FILE_H_
