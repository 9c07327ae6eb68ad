// Buffers for the bodies of slow clients, in memory and in temporary files, within common limits.
#ifndef REPOTXN_DAEMON_SPOOL_H_
#define REPOTXN_DAEMON_SPOOL_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "storage/os/temporary_file.h"

namespace repotxn::daemon {

struct SpoolOptions {
  // Where the files are created; they have no names. Empty: no files are used.
  std::string directory = {};
  // Of all files; one may use a quarter. A file is created only if twice this much is free.
  int64_t file_bytes_max = int64_t{1} << 30;
  int64_t files_max = 4096;
  // Once all buffers together hold this much memory, each is limited to a few KiB.
  int64_t memory_bytes_max = 48 << 20;
};

// Accounts for what the buffers of one server use. Thread-safe.
class Spool {
 public:
  explicit Spool(SpoolOptions options) : options_(std::move(options)) {}

  // Returns nothing if a limit is reached or the file system refuses.
  std::optional<storage::TemporaryFile> CreateFile();
  // Reserves `bytes` more for a file of `size` bytes, if the limits allow it.
  bool Grow(int64_t size, int64_t bytes);
  // Releases a file and the `size` bytes reserved for it.
  void ReleaseFile(int64_t size);

  void AddMemory(int64_t bytes) { memory_bytes_ += bytes; }
  bool IsMemoryLow() const { return memory_bytes_ >= options_.memory_bytes_max; }
  int64_t file_bytes() const { return file_bytes_; }

 private:
  const SpoolOptions options_;
  std::atomic<int64_t> files_{0};
  std::atomic<int64_t> file_bytes_{0};
  std::atomic<int64_t> memory_bytes_{0};
};

// A FIFO of bytes. Running out of memory or disk only makes it full. Thread-compatible.
class SpoolBuffer {
 public:
  // Holds up to `memory_bytes_max` in memory. `spool` may be null, and must outlive the buffer.
  SpoolBuffer(size_t memory_bytes_max, Spool* spool)
      : memory_bytes_max_(memory_bytes_max), spool_(spool) {}
  ~SpoolBuffer();
  SpoolBuffer(const SpoolBuffer&) = delete;
  SpoolBuffer& operator=(const SpoolBuffer&) = delete;

  // Appends a prefix of `bytes` and returns its size: 0 if the buffer is full.
  size_t Put(absl::string_view bytes, bool may_use_file);
  // Removes up to out.size() bytes. Fails only if the file cannot be read.
  absl::StatusOr<size_t> Take(absl::Span<char> out);
  bool empty() const { return !file_.has_value() && memory_.empty(); }

 private:
  bool MoveToFile();
  bool AppendToFile(absl::string_view bytes);
  void CloseFile();
  void FreeMemory();
  void AccountMemory();

  const size_t memory_bytes_max_;
  Spool* const spool_;
  // The content is all in memory_ or all in file_, from `taken_` on.
  std::string memory_;
  std::optional<storage::TemporaryFile> file_;
  size_t taken_ = 0;
  size_t file_size_ = 0;
  int64_t reserved_bytes_ = 0;
  int64_t accounted_memory_ = 0;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_SPOOL_H_
