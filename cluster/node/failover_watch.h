// The thread that sees an owner that is gone, and the next one, sooner than NodeRounds does.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_NODE_FAILOVER_WATCH_H_
#define REPOTXN_CLUSTER_NODE_FAILOVER_WATCH_H_

#include <atomic>

#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/health/local_condition.h"
#include "cluster/node/node_signal.h"
#include "cluster/node/ownership.h"
#include "storage/base/worker.h"
#include "txn/store.h"
#include "wal/peer_link.h"

namespace repotxn::cluster {

class FailoverWatch {
 public:
  FailoverWatch(txn::Store* store, EtcdSequencer* sequencer, wal::PeerLink* link,
                LocalCondition* condition, Ownership* ownership, NodeSignal* signal)
      : self_(ownership->self()),
        store_(store),
        sequencer_(sequencer),
        link_(link),
        condition_(condition),
        ownership_(ownership),
        signal_(signal) {}

  void Start() {
    worker_.StartAtOpening([this] { WatchOwner(); });
  }
  // Wakes and stops the thread.
  storage::Worker* worker() { return &worker_; }
  // Whether this node reached the owner at its last look, and the owner took writes.
  bool is_owner_writable() const { return is_owner_writable_.load(); }

 private:
  void WatchOwner();

  const wal::NodeName self_;
  txn::Store* const store_;
  EtcdSequencer* const sequencer_;
  wal::PeerLink* const link_;
  LocalCondition* const condition_;
  Ownership* const ownership_;
  NodeSignal* const signal_;
  std::atomic<bool> is_owner_writable_{false};
  storage::Worker worker_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_FAILOVER_WATCH_H_
