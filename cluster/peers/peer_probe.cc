#include "cluster/peers/peer_probe.h"

#include <utility>

#include "cluster/base/timeouts.h"
#include "cluster/peers/owner_watch.h"
#include "storage/base/thread.h"
#include "storage/clock.h"

namespace repotxn::cluster {

PeerProbe::~PeerProbe() {
  std::vector<std::thread> threads;
  {
    const storage::MutexLock lock(&mutex_);
    for (auto& [node, peer] : peers_) threads.push_back(std::move(peer.thread));
  }
  for (std::thread& thread : threads) {
    if (thread.joinable()) thread.join();
  }
}

std::vector<wal::NodeName> PeerProbe::Reach(const std::vector<wal::NodeName>& nodes, size_t wanted,
                                            absl::Duration timeout) {
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration deadline = clock->Monotonic() + timeout;
  const storage::MutexLock lock(&mutex_);
  std::vector<uint64_t> pings_before;
  std::vector<uint64_t> answers_before;
  for (const wal::NodeName& node : nodes) {
    pings_before.push_back(peers_[node].pings);
    answers_before.push_back(peers_[node].answers);
  }
  while (true) {
    std::vector<wal::NodeName> reached;
    bool is_waiting = false;
    for (size_t i = 0; i < nodes.size(); ++i) {
      const Peer& peer = peers_[nodes[i]];
      if (peer.answers > answers_before[i]) {
        reached.push_back(nodes[i]);
        continue;
      }
      // The failure of a ping from before this call says nothing about the present.
      if (!peer.is_pinging && peer.pings == pings_before[i]) StartPing(nodes[i]);
      is_waiting = is_waiting || peer.is_pinging;
    }
    const absl::Duration left = deadline - clock->Monotonic();
    if (reached.size() >= wanted || !is_waiting || left <= absl::ZeroDuration()) return reached;
    ended_.WaitFor(&mutex_, left);
  }
}

void PeerProbe::StartPing(const wal::NodeName& node) {
  Peer& peer = peers_[node];
  // The last thread has already released the mutex for good.
  if (peer.thread.joinable()) peer.thread.join();
  ++peer.pings;
  const absl::Status started = storage::StartThread(&peer.thread, [this, node] {
    const bool has_answered =
        link_->Call(node, kPingMethod, kPingBothWays, {}, {}, kRoundTripTimeout).ok();
    const storage::MutexLock lock(&mutex_);
    Peer& pinged = peers_[node];
    pinged.is_pinging = false;
    if (has_answered) ++pinged.answers;
    ended_.SignalAll();
  });
  peer.is_pinging = started.ok();
}

}  // namespace repotxn::cluster
