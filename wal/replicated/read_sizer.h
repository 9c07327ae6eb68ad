// Chooses how many rows of the log to read at once, so that an answer arrives within its timeout on
// a slow link. The sequencer limits a read by rows, so their size is estimated from earlier reads.
//
// A value type.
#ifndef REPOTXN_WAL_REPLICATED_READ_SIZER_H_
#define REPOTXN_WAL_REPLICATED_READ_SIZER_H_

#include <algorithm>
#include <cstdint>

namespace repotxn::wal {

class ReadSizer {
 public:
  static constexpr int64_t kBytesMin = 16 << 10;
  static constexpr int64_t kBytesMax = 1 << 20;

  // At least 1, and at most `wanted` if that is positive.
  int RowsToRead(int wanted) const {
    const int64_t rows = std::max<int64_t>(bytes_ / row_bytes_, 1);
    return static_cast<int>(wanted > 0 ? std::min<int64_t>(rows, wanted) : rows);
  }

  void NoteAnswer(int64_t rows, int64_t bytes) {
    // Large rows count at once and small ones slowly, since a read that is too large is lost whole.
    if (rows > 0) row_bytes_ = std::max({bytes / rows, row_bytes_ / 4, int64_t{1}});
    // Only a read that used the allowance shows that the link can take it.
    if (2 * bytes >= bytes_ || bytes_ < kInitialBytes) {
      bytes_ = std::min(bytes_ + bytes_ / 8, kBytesMax);
    }
  }

  void NoteFailure() { bytes_ = std::max(bytes_ / 4, kBytesMin); }

 private:
  static constexpr int64_t kInitialBytes = kBytesMax / 2;

  int64_t bytes_ = kInitialBytes;
  int64_t row_bytes_ = 16 << 10;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_REPLICATED_READ_SIZER_H_
