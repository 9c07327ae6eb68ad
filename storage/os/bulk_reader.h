// Reads a long stream from a pipe in few large pieces.
//
// Git writes a few KiB at a time. Reading each write at once would cost several thread wake-ups,
// and another write to the client. So a long stream is left to collect in the pipe.
//
// Thread-compatible. One object reads one pipe.
#ifndef REPOTXN_STORAGE_OS_BULK_READER_H_
#define REPOTXN_STORAGE_OS_BULK_READER_H_

#include <cstddef>
#include <optional>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"

namespace repotxn::storage {

class BulkReader {
 public:
  // A buffer of this size usually takes all that has collected.
  static constexpr size_t kPieceBytes = 256 << 10;

  // Call it before waiting for the pipe. If the stream is long and the last read has emptied the
  // pipe, it sleeps for a millisecond, or less if the writer is fast enough to fill the pipe.
  void LetCollect() const;
  // As ReadDescriptor().
  absl::StatusOr<size_t> Read(int fd, absl::Span<char> out);

 private:
  size_t bytes_read_ = 0;
  std::optional<absl::Duration> enlarged_at_;  // On the monotonic clock.
  bool is_drained_ = false;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OS_BULK_READER_H_
