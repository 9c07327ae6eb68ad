#include "storage/os/bulk_reader.h"

#include <fcntl.h>

#include <algorithm>

#include "absl/time/clock.h"
#include "storage/clock.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// Git writes packets of 64 KiB, each of which would fill a pipe of the default size.
constexpr int kBulkPipeBytes = 2 * BulkReader::kPieceBytes;
// The pipes of one user have a budget, which short streams need not use.
constexpr size_t kEnlargedAfterBytes = 32 << 10;
constexpr absl::Duration kCollectTimeMax = absl::Milliseconds(1);

}  // namespace

void BulkReader::LetCollect() const {
  const size_t pieces = bytes_read_ / kPieceBytes;
  if (!enlarged_at_ || !is_drained_ || pieces == 0) return;
  const absl::Duration per_piece = (MonotonicNow() - *enlarged_at_) / static_cast<int64_t>(pieces);
  absl::SleepFor(std::min(per_piece, kCollectTimeMax));
}

absl::StatusOr<size_t> BulkReader::Read(int fd, absl::Span<char> out) {
  REPOTXN_ASSIGN_OR_RETURN(const size_t size, ReadDescriptor(fd, out));
  if (bytes_read_ < kEnlargedAfterBytes && bytes_read_ + size >= kEnlargedAfterBytes &&
      fcntl(fd, F_SETPIPE_SZ, kBulkPipeBytes) >= 0) {
    enlarged_at_ = MonotonicNow();
  }
  bytes_read_ += size;
  is_drained_ = size < out.size();
  return size;
}

}  // namespace repotxn::storage
