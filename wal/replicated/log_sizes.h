// Tracks how many bytes the entries of a replicated log occupy in the sequencer.
//
// It covers a contiguous range of entries that ends at the newest one on this node. Neighbouring
// small entries are counted together, so results are exact to within about 8 KiB.
//
// Thread-safe.
#ifndef REPOTXN_WAL_REPLICATED_LOG_SIZES_H_
#define REPOTXN_WAL_REPLICATED_LOG_SIZES_H_

#include <cstdint>
#include <deque>

#include "absl/base/thread_annotations.h"
#include "storage/base/sync.h"
#include "wal/format/entry_codec.h"
#include "wal/lsn.h"

namespace repotxn::wal {

class LogSizes {
 public:
  // Added to each entry for its key, its holders and the sequencer's own bookkeeping.
  static constexpr int64_t kRowOverhead = 200;

  // Starts an empty range after `newest`.
  void Reset(Lsn newest);
  // Adds the entry that follows the range.
  void Append(const LogPosition& entry, int64_t entry_bytes);
  // Adds the entry that precedes the range. Ignores any other.
  void Prepend(const LogPosition& entry, int64_t entry_bytes);
  // Forgets the entries up to `trimmed`.
  void DropUpTo(Lsn trimmed);

  // The newest entry before the range.
  Lsn measured_above() const;
  // The size of the entries in the range that are newer than `lsn`.
  int64_t BytesAbove(Lsn lsn) const;
  int64_t bytes() const { return BytesAbove(Lsn::Zero()); }
  // The size of all entries that were ever appended.
  int64_t bytes_appended() const;
  // The oldest entry with at most `bytes` after it, or zero if the range is empty.
  LogPosition OldestWithin(int64_t bytes) const;

 private:
  // The running total at the end of an entry.
  struct Mark {
    LogPosition entry;
    int64_t total = 0;
  };

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::deque<Mark> marks_ ABSL_GUARDED_BY(mutex_);
  Lsn measured_above_ ABSL_GUARDED_BY(mutex_);
  // The running total at both ends of the range. Prepend() can make the first negative.
  int64_t first_total_ ABSL_GUARDED_BY(mutex_) = 0;
  int64_t last_total_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_REPLICATED_LOG_SIZES_H_
