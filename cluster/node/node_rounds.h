// A node's main thread. In each round it follows the log, claims or keeps its ownership, and checks
// whether the node has to stand aside or restart.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_NODE_NODE_ROUNDS_H_
#define REPOTXN_CLUSTER_NODE_NODE_ROUNDS_H_

#include <functional>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/etcd/log_subscription.h"
#include "cluster/health/damage_reports.h"
#include "cluster/health/etcd_binding.h"
#include "cluster/health/local_condition.h"
#include "cluster/health/peer_hearsay.h"
#include "cluster/health/stall_watch.h"
#include "cluster/node/node_signal.h"
#include "cluster/node/ownership.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/file_system.h"

namespace repotxn::cluster {

class NodeRounds {
 public:
  // `restart` is called at most once, on the thread. No round follows it.
  NodeRounds(const NodeOptions& options, txn::Store* store, storage::FileSystem* file_system,
             wal::PeerLink* link, LogSubscription* subscription, MemberDirectory* members,
             DamageCollector* damage, LocalCondition* condition, FaultWatch* faults,
             PeerHearsay* hearsay, Ownership* ownership, NodeRecovery* recovery,
             EtcdBinding* binding, const NodeSignal* signal, std::function<void()> restart);

  void Start() {
    worker_.StartAtOpening([this] { Work(); });
  }
  // Wakes and stops the thread.
  storage::Worker* worker() { return &worker_; }
  // The result of the last round, or kUnavailable before the first has ended.
  absl::Status health() const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void Work();
  absl::Status WorkOnce(int round);
  void NoteHealth(const absl::Status& done) ABSL_LOCKS_EXCLUDED(mutex_);
  void FollowUntilStopped();
  absl::Status FollowAndCheckOwner();
  absl::Status HandOverIfFaulty();
  bool RequestCopyForMetadata();
  void StandAside();

  const NodeOptions& options_;
  txn::Store* const store_;
  storage::FileSystem* const file_system_;
  MemberDirectory* const members_;
  DamageCollector* const damage_;
  LocalCondition* const condition_;
  FaultWatch* const faults_;
  PeerHearsay* const hearsay_;
  Ownership* const ownership_;
  NodeRecovery* const recovery_;
  EtcdBinding* const binding_;
  const NodeSignal* const signal_;
  const std::function<void()> restart_;

  // Only the thread uses these.
  LogSubscription* const subscription_;
  StallWatch stall_;
  uint64_t announced_in_epoch_ = 0;
  absl::Duration next_metadata_look_;
  bool has_followed_ = false;       // Whether the last round succeeded.
  bool has_stood_aside_ = true;     // Whether StandAside() succeeded last time.
  absl::Status logged_;             // The last failure that was logged.
  absl::Duration unchanged_since_;  // When health_ last changed.

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Status health_ ABSL_GUARDED_BY(mutex_) = absl::UnavailableError("node has just started");
  storage::Worker worker_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_NODE_ROUNDS_H_
