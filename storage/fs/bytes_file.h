// A ReadableFile over bytes in memory. Private to the library. Thread-safe.
#ifndef REPOTXN_STORAGE_FS_BYTES_FILE_H_
#define REPOTXN_STORAGE_FS_BYTES_FILE_H_

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>

#include "storage/file_system.h"

namespace repotxn::storage {

class BytesFile final : public ReadableFile {
 public:
  explicit BytesFile(std::string bytes) : bytes_(std::move(bytes)) {}

  absl::StatusOr<size_t> ReadAt(int64_t offset, absl::Span<char> out) const override {
    const int64_t at = std::clamp<int64_t>(offset, 0, std::ssize(bytes_));
    return bytes_.copy(out.data(), out.size(), static_cast<size_t>(at));
  }
  absl::StatusOr<int64_t> Size() const override { return std::ssize(bytes_); }
  absl::StatusOr<NameStamp> Names() const override { return NameStamp(); }

 private:
  const std::string bytes_;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_FS_BYTES_FILE_H_
