// Decides when a node that cannot apply the next entry should copy the store instead.
//
// The cause does not matter, as long as it is not this node's disk: the entry's payload may be
// gone, damaged, or only on a node that is down. A copy needs a member that has applied the entry,
// and discards nothing, because the sequencer's log must contain those of both nodes.
//
// A lack of space counts only if later entries remove so much that a copy would fit.
//
// Thread-compatible. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_HEALTH_STALL_WATCH_H_
#define REPOTXN_CLUSTER_HEALTH_STALL_WATCH_H_

#include <algorithm>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/health/packs_ahead.h"
#include "txn/store.h"
#include "wal/peer_link.h"

namespace repotxn::cluster {

class StallWatch {
 public:
  StallWatch(txn::Store* store, wal::PeerLink* link, absl::Duration lease)
      : store_(store), link_(link), period_(std::max(lease, absl::Seconds(5))) {}

  // Call it with the result of each attempt to follow the log, and the monotonic time. While that
  // fails, it asks the sequencer and the members once in five seconds, or in a longer lease.
  bool NeedsCopy(const absl::Status& followed, absl::Duration now);

 private:
  absl::StatusOr<bool> HasSource();
  absl::StatusOr<bool> WouldOnlyACopyFit();

  txn::Store* const store_;
  wal::PeerLink* const link_;
  const absl::Duration period_;
  wal::Lsn stalled_at_ = wal::Lsn::Max();  // The maximum while the node follows.
  absl::Duration look_at_;
  bool had_source_ = false;  // At the last look during this stall.
  PacksAhead ahead_;         // Of the entries after `stalled_at_`, up to `read_ahead_to_`.
  wal::Lsn read_ahead_to_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_HEALTH_STALL_WATCH_H_
