// Keeps the rows of one store's log in the sequencer below a number of bytes, and with them the
// payload that this node has to keep for those rows.
//
// Above half the limit, it asks the replicas for early checkpoints and trims what all of them hold.
// Above the limit, it trims to three quarters of it without waiting for a minority. A node that
// needed those rows has to copy the store. Above its PayloadLimit(), payload is trimmed to half of
// that in the same way.
//
// It never trims an entry that is not in the checkpoints of a majority, so the limit is exceeded
// while a majority cannot checkpoint. It needs neither ownership nor space in the sequencer,
// because positions come directly from the other nodes.
//
// Thread-compatible. The store and the link must outlive it.
#ifndef REPOTXN_CLUSTER_LOG_RETENTION_H_
#define REPOTXN_CLUSTER_LOG_RETENTION_H_

#include <cstdint>
#include <future>
#include <map>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/replica/kept_payload.h"
#include "services/replica/replica_engine.h"
#include "storage/wait_limit.h"
#include "txn/store.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/replicated/restore_plan.h"

namespace repotxn::cluster {

// The most payload that a node with `free_bytes` keeps for others. Nodes that all answer get more
// patience, because a copy would only slow down one that is busy with a large push.
int64_t PayloadLimit(int64_t free_bytes, bool is_member_absent);

class LogRetention {
 public:
  // With std::launch::deferred, other nodes are called on the thread of Enforce().
  LogRetention(txn::Store* store, wal::PeerLink* link, std::launch calls = std::launch::async)
      : store_(store), log_(txn::ReplicaEngine::Of(store)->log()), link_(link), calls_(calls) {}

  // Does one round, which does not wait long for other nodes. Returns false if another round
  // should follow soon. A follower leaves the work to the owner until the limit is clearly
  // exceeded, unless the sequencer `is_full`. After an error, call it again later.
  // A stop request ends the round between two calls, with kCancelled.
  absl::StatusOr<bool> Enforce(int64_t limit, bool is_full,
                               const storage::CancellationToken& stop = {});
  // How much payload may be committed before the next round is due.
  int64_t payload_step() const { return payload_limit_ / 4; }

 private:
  // Measures rows from before this node started. Returns false if more are left.
  absl::StatusOr<bool> Measure(wal::Lsn trimmed, const storage::CancellationToken& stop);
  // Updates `views_`, after a checkpoint on each replica whose last one is before `wanted`.
  void CollectCheckpoints(const wal::ReplicaRecord& record, wal::Lsn wanted);
  std::optional<wal::ReplicaView> CheckpointOn(const wal::NodeName& node, wal::Lsn wanted) const;
  absl::Status Trim(int64_t limit, const txn::PayloadUsage& payload);

  txn::Store* const store_;
  wal::SequencedReplicator* const log_;
  wal::PeerLink* const link_;
  const std::launch calls_;
  // The bytes ever appended when the last round began, if it found nothing to do.
  std::optional<int64_t> settled_at_;
  int64_t payload_limit_ = PayloadLimit(0, /*is_member_absent=*/true);  // As of the last round.
  wal::ReplicaViews views_;  // Of the nodes that answered the last call.
  // Last, because the destructor waits for calls that use the other members.
  std::map<wal::NodeName, std::future<std::optional<wal::ReplicaView>>> running_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_LOG_RETENTION_H_
