// Decides whether the next group should wait for the committers that the last one released.
//
// Clients that commit in a loop come back soon after their group is durable. A leader that starts
// at once misses them, so they split into small groups that each pay for a sync. The pacer measures
// how long an append takes and how fast entries arrive after a group, and delays a group in two
// cases:
//
//   - All clients can come back in about the time of one append. The log is the bottleneck, and the
//     group waits for all of them.
//   - Entries arrive quickly, but coming back takes several appends. The processor is the
//     bottleneck, and the group waits until just enough clients are left to keep it busy during the
//     append.
//
// A single committer never waits, and neither does a load whose arrivals are slow or do not depend
// on the groups. A wrong guess costs at most a few append times.
//
// Times are readings of one monotonic clock. Thread-compatible.
#ifndef REPOTXN_WAL_LOG_GROUP_PACER_H_
#define REPOTXN_WAL_LOG_GROUP_PACER_H_

#include <cstdint>
#include <optional>

#include "absl/time/time.h"
#include "storage/clock.h"

namespace repotxn::wal {

class GroupPacer {
 public:
  // `clock` must outlive the pacer. `group_entries_max` is the size of a full group.
  GroupPacer(storage::Clock* clock, int group_entries_max)
      : clock_(clock), group_entries_max_(group_entries_max) {}

  // An entry joined the queue. Returns true if it completed the group or a measurement. This runs
  // in the critical section, so reading the clock is left to a FinishProbe() soon afterwards.
  bool NoteQueued();
  // Records the running measurement if it is complete.
  void FinishProbe();
  // A group of `entries` became durable after an append that took `append_time`. `queued` entries
  // are waiting behind it.
  void NoteDurable(int entries, absl::Duration append_time, int64_t queued);

  // Whether the entries that the next group should wait for have arrived.
  bool is_gathered() const { return missing_ <= 0; }
  // How much longer the next group should wait for them. Zero if it should start now.
  absl::Duration Delay() const;

 private:
  // A measurement of how long it takes until as many entries have arrived as a group released.
  struct Probe {
    absl::Duration started_at;
    int entries = 0;  // zero if none is running
    int64_t missing = 0;
  };

  storage::Clock* const clock_;
  const int group_entries_max_;
  // Moving averages. Empty before the first sample.
  std::optional<absl::Duration> append_time_;
  std::optional<absl::Duration> arrival_gap_;
  Probe probe_;
  int64_t missing_ = 0;
  absl::Duration deadline_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_LOG_GROUP_PACER_H_
