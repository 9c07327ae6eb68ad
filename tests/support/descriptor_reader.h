// Buffered reading of lines and counted bytes from a descriptor, which it borrows. It is all in the
// header, because the benchmarks use it without linking the support library. Not thread-safe.
#ifndef REPOTXN_TESTS_SUPPORT_DESCRIPTOR_READER_H_
#define REPOTXN_TESTS_SUPPORT_DESCRIPTOR_READER_H_

#include <cstddef>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"

namespace repotxn::testing {

class DescriptorReader {
 public:
  explicit DescriptorReader(int fd) : fd_(fd) {}

  // The next line, without its newline. kOutOfRange if the end comes first, and kResourceExhausted
  // if the line is longer than `bytes_max`.
  absl::StatusOr<std::string> ReadLine(size_t bytes_max) {
    for (size_t searched = 0;;) {
      const size_t newline = buffer_.find('\n', searched);
      searched = newline == std::string::npos ? buffer_.size() : newline;
      if (searched > bytes_max) return absl::ResourceExhaustedError("line is too long");
      if (newline != std::string::npos) return Take(newline, /*skipped=*/1);
      REPOTXN_RETURN_IF_ERROR(Fill());
    }
  }

  // kOutOfRange if the end comes first.
  absl::StatusOr<std::string> ReadExactly(size_t size) {
    while (buffer_.size() < size) REPOTXN_RETURN_IF_ERROR(Fill());
    return Take(size, /*skipped=*/0);
  }

 private:
  absl::Status Fill() {
    std::string piece(64 << 10, '\0');
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, storage::ReadDescriptor(fd_, absl::MakeSpan(piece)));
    buffer_.append(piece, 0, got);
    return got > 0 ? absl::OkStatus() : absl::OutOfRangeError("end of stream");
  }

  std::string Take(size_t size, size_t skipped) {
    std::string taken = buffer_.substr(0, size);
    buffer_.erase(0, size + skipped);
    return taken;
  }

  const int fd_;
  std::string buffer_;
};

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_DESCRIPTOR_READER_H_
