// Reads a file that a user has named, outside any store. Thread-safe.
#ifndef REPOTXN_STORAGE_OS_HOST_FILE_H_
#define REPOTXN_STORAGE_OS_HOST_FILE_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::storage {

// The whole content. The bound also ends the reading of a device such as /dev/zero.
//
// Errors name the path: kNotFound if it cannot be read, kInvalidArgument if it is too large.
absl::StatusOr<std::string> ReadHostFile(const std::string& path, size_t bytes_max = 64 << 20);

// It differs after any change of the file, except one in the same tick of the file system's clock.
struct HostFileStamp {
  uint64_t device = 0, inode = 0;
  absl::Time changed;
  friend bool operator==(const HostFileStamp&, const HostFileStamp&) = default;
};

// Follows symbolic links. Nothing after any error.
std::optional<HostFileStamp> StampOfHostFile(const std::string& path);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OS_HOST_FILE_H_
