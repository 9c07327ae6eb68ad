// What a node remembers of its log beyond the entries that it still has.
//
// One owner writes all entries of an epoch, and never two at one LSN. So two logs that agree on the
// first entry of an epoch agree on as much of that epoch as both have. The first entry of each
// epoch is therefore enough to compare logs that no longer overlap.
//
// Values and pure functions. Thread-compatible.
#ifndef REPOTXN_WAL_REPLICATED_LOG_HISTORY_H_
#define REPOTXN_WAL_REPLICATED_LOG_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "wal/format/entry_codec.h"
#include "wal/lsn.h"

namespace repotxn::wal {

struct EpochStart {
  // Zero if it is not known. `first` is then only some entry, and the next one has a start too.
  uint64_t epoch = 0;
  LogPosition first;

  friend bool operator==(const EpochStart&, const EpochStart&) = default;
};

class LogHistory {
 public:
  // The oldest starts are forgotten beyond this number.
  static constexpr size_t kStartsMax = 1024;

  // Of a log that ends at `end`, and of which nothing else is known.
  static LogHistory UnknownUpTo(const LogPosition& end);

  // The encoding is the LSN of end() in 8 bytes, and then the epoch (8) and position (32, as in
  // wal/replicated/replica_rows.h) of each start. Errors: kDataLoss, kUnimplemented.
  static absl::StatusOr<LogHistory> Decode(absl::string_view bytes);
  std::string Encode() const;

  // `entry` must follow end().
  void Append(const LogPosition& entry, uint64_t epoch);
  void ForgetAfter(Lsn last);

  Lsn end() const { return end_; }
  // The start that covers the entry, or null if the history does not reach back to it.
  const EpochStart* StartOf(Lsn lsn) const;
  // Whether the entry before `start`, a result of StartOf(), is known to be of another epoch.
  bool IsExact(const EpochStart* start) const;

  friend bool operator==(const LogHistory&, const LogHistory&) = default;

 private:
  Lsn end_;
  std::vector<EpochStart> starts_;  // Ordered by LSN.
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_REPLICATED_LOG_HISTORY_H_
