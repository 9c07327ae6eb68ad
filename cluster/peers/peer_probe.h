// Finds out which nodes answer a ping and can call this node in turn. It pings them all at once, so
// that a silent node does not delay the result.
//
// Thread-safe. The link must outlive it.
#ifndef REPOTXN_CLUSTER_PEER_PROBE_H_
#define REPOTXN_CLUSTER_PEER_PROBE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"

namespace repotxn::cluster {

class PeerProbe {
 public:
  explicit PeerProbe(wal::PeerLink* link) : link_(link) {}
  // Waits for the pings under way. Stopping the link first ends them.
  ~PeerProbe();

  // Returns those of `nodes` that answered during the call, as soon as there are `wanted`, every
  // ping has ended, or `timeout` has passed.
  std::vector<wal::NodeName> Reach(const std::vector<wal::NodeName>& nodes, size_t wanted,
                                   absl::Duration timeout) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Peer {
    std::thread thread;
    bool is_pinging = false;
    uint64_t pings = 0;  // Started so far.
    uint64_t answers = 0;
  };

  void StartPing(const wal::NodeName& node) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  wal::PeerLink* const link_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar ended_;
  std::map<wal::NodeName, Peer> peers_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_PEER_PROBE_H_
