// Binds a node to the etcd cluster that holds its log, and moves that binding in `cluster restore`.
//
// meta/ETCD_ID has the cluster id in hex on two lines. A node without the file binds itself to the
// first etcd in which it finds the store's record. A copy of the store replaces meta/, and so ends
// the binding; its source has to belong to the same etcd.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_HEALTH_ETCD_BINDING_H_
#define REPOTXN_CLUSTER_HEALTH_ETCD_BINDING_H_

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "wal/peer_link.h"
#include "wal/replicated/restore_plan.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::cluster {

// The answer has the cluster id that answers the node now, and the one that it is bound to, in 8
// bytes each. A header with a cluster id and an epoch binds the node first.
inline constexpr absl::string_view kEtcdBindingMethod = "node.etcd";

// What meta/ETCD_ID says, or 0 without it. Errors: kDataLoss if it is damaged, and those of `fs`.
absl::StatusOr<uint64_t> ReadEtcdBinding(storage::FileSystem& fs);

class EtcdBinding {
 public:
  // Answers other nodes until it is destroyed. The store must be open, and the sequencer bound as
  // the file says.
  EtcdBinding(storage::FileSystem* fs, EtcdSequencer* sequencer, wal::SequencedReplicator* log,
              wal::PeerLink* link);

  // Binds a node that is not bound once it has read the record. Call it now and then.
  void BindIfUnbound() ABSL_LOCKS_EXCLUDED(mutex_);

  // Binds the nodes of `views` to the etcd that answers all of them. Returns whether any was bound
  // to another. If most were, none takes the log there before the rows are restored.
  //
  // Errors: kFailedPrecondition different clusters answer them, and nothing was changed;
  // kUnavailable a node or its etcd does not answer; those of a node's disk.
  absl::StatusOr<bool> BindAll(const wal::ReplicaViews& views);

 private:
  absl::StatusOr<std::string> Answer(absl::string_view header);
  absl::Status Bind(uint64_t id) ABSL_LOCKS_EXCLUDED(mutex_);

  storage::FileSystem* const fs_;
  EtcdSequencer* const sequencer_;
  wal::SequencedReplicator* const log_;
  wal::PeerLink* const link_;
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  std::atomic<uint64_t> saved_;
  std::atomic<bool> has_warned_{false};
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_HEALTH_ETCD_BINDING_H_
