// Learns the owner from the other nodes while this one cannot read the record from etcd, so that it
// can still forward writes. The result is a hint: etcd alone decides who may commit.
//
// Thread-safe. The arguments must outlive it.
#ifndef REPOTXN_CLUSTER_PEER_HEARSAY_H_
#define REPOTXN_CLUSTER_PEER_HEARSAY_H_

#include <functional>
#include <optional>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/clock.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::cluster {

class PeerHearsay {
 public:
  // `configured` are asked until this node has seen a record. `on_news` is called, on any thread,
  // when a peer has shown a newer one.
  PeerHearsay(wal::SequencedReplicator* log, wal::PeerLink* link, storage::Clock* clock,
              absl::Duration lease, std::vector<wal::NodeName> configured,
              std::function<void()> on_news);

  // This node has read the record itself. Discards what the peers have said.
  void NoteContact() ABSL_LOCKS_EXCLUDED(mutex_);
  // The newest record that this node has read or heard of.
  std::optional<wal::ReplicaRecord> record() const ABSL_LOCKS_EXCLUDED(mutex_);

  // Starts a thread that asks the peers every `period`, and when it is woken, if there was no
  // contact for half a lease. An owner that hears of a later epoch stops appending.
  void Start(absl::Duration period);
  // Wakes and stops the thread.
  storage::Worker* worker() { return &worker_; }

 private:
  void Run(absl::Duration period) ABSL_LOCKS_EXCLUDED(mutex_);
  void Ask(const wal::NodeName& node) ABSL_LOCKS_EXCLUDED(mutex_);

  wal::SequencedReplicator* const log_;
  wal::PeerLink* const link_;
  storage::Clock* const clock_;
  const absl::Duration lease_;
  const std::vector<wal::NodeName> configured_;
  const std::function<void()> on_news_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Duration contact_at_ ABSL_GUARDED_BY(mutex_);
  std::optional<wal::ReplicaRecord> heard_ ABSL_GUARDED_BY(mutex_);
  storage::Worker worker_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_PEER_HEARSAY_H_
