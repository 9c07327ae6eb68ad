// Keeps a store's use of etcd bounded: reports this node's checkpoints, trims the log
// (cluster/health/log_retention.h) and compacts etcd (cluster/etcd/etcd_compactor.h).
//
// It runs on its own thread, every few seconds and whenever the log has grown by an eighth of its
// limit. Failures are logged once and retried, and never affect the node's health.
//
// Thread-safe. The store, the sequencer and the link must outlive it.
#ifndef REPOTXN_CLUSTER_ETCD_UPKEEP_H_
#define REPOTXN_CLUSTER_ETCD_UPKEEP_H_

#include <cstdint>
#include <optional>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "cluster/etcd/etcd_compactor.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/health/log_retention.h"
#include "cluster/peers/grpc_peer_link.h"
#include "cluster/survey.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/wait_limit.h"
#include "txn/store.h"

namespace repotxn::cluster {

class EtcdUpkeep {
 public:
  EtcdUpkeep(txn::Store* store, EtcdSequencer* etcd, GrpcPeerLink* link, EtcdSpaceOptions options,
             absl::Duration lease);
  ~EtcdUpkeep() { Stop(); }

  // Cancels calls to other nodes and the wait for a defragmentation. Does not block.
  void RequestStop();
  // Also waits for a local checkpoint or a short request to etcd that is under way. The other
  // methods keep working.
  void Stop();

  // With etcd's sizes from the last round.
  EtcdUsage LastUsage() const;
  // Asks etcd for its sizes.
  EtcdUsage CurrentUsage() const;

 private:
  void Run();
  // Returns false if another round should follow soon.
  bool RunRound(LogRetention* retention);
  void UpdateQuota(const SpaceUse& space, EtcdUsage* usage);
  // How long this node lets others clear an alarm first.
  absl::Duration AlarmDelay() const;

  txn::Store* const store_;
  wal::SequencedReplicator* const log_;
  EtcdSequencer* const etcd_;
  GrpcPeerLink* const link_;
  const EtcdSpaceOptions options_;
  const absl::Duration lease_;
  storage::CancellationSource stop_;

  // Used only by the thread.
  EtcdCompactor compactor_;
  std::optional<int64_t> read_quota_;
  absl::Duration quota_read_at_ = -absl::InfiniteDuration();
  int64_t file_bytes_at_alarm_ = 0;
  absl::Duration full_since_ = absl::InfiniteDuration();
  absl::Duration last_full_at_ = -absl::InfiniteDuration();
  bool is_failing_ = false;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  EtcdUsage usage_ ABSL_GUARDED_BY(mutex_);
  storage::Worker worker_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_UPKEEP_H_
