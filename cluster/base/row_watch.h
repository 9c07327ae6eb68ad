// A stream of the rows that are put in a key range of the sequencer.
#ifndef REPOTXN_CLUSTER_ROW_WATCH_H_
#define REPOTXN_CLUSTER_ROW_WATCH_H_

#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

// Every row was committed, and rows arrive in commit order. A watch can fall silent without an
// error, so silence proves nothing. Not thread-safe.
class RowWatch {
 public:
  virtual ~RowWatch() = default;

  // Returns the next rows, or none after `timeout`. kUnavailable: the watch has ended for good.
  virtual absl::StatusOr<std::vector<wal::SequencerRow>> Next(absl::Duration timeout) = 0;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ROW_WATCH_H_
