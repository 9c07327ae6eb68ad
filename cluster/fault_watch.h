// Finds local faults that leave a store running but make it refuse writes, such as a full disk or a
// repository that is set aside, and decides when an owner should hand the log over because of one.
//
// Risks() is thread-safe. The other methods belong to one thread. The arguments must outlive it.
#ifndef REPOTXN_CLUSTER_FAULT_WATCH_H_
#define REPOTXN_CLUSTER_FAULT_WATCH_H_

#include <string>
#include <vector>

#include "storage/clock.h"
#include "txn/store.h"
#include "wal/peer_link.h"

namespace repotxn::cluster {

class FaultWatch {
 public:
  // Answers other nodes until it is destroyed.
  FaultWatch(txn::Store* store, wal::PeerLink* link, storage::Clock* clock, absl::Duration lease);
  ~FaultWatch();

  // Call regularly. Once this node has owned the log with a fault for a lease, returns the replicas
  // that may own it and report no fault. Otherwise returns none.
  std::vector<wal::NodeName> Successors();
  // Delays the next hand-over, since a fault that load causes would follow the log around.
  void NoteHandOver();

  // One printable line for each replica that reports a fault.
  std::vector<std::string> Risks();

 private:
  // Empty if there is no fault.
  std::string LocalFault();
  absl::StatusOr<std::string> FaultOf(const wal::NodeName& node);

  txn::Store* const store_;
  wal::PeerLink* const link_;
  storage::Clock* const clock_;
  const absl::Duration lease_;
  // Monotonic times.
  absl::Duration next_check_;
  absl::Duration faulty_since_ = absl::InfiniteDuration();
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_FAULT_WATCH_H_
