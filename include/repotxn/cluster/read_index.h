// Finds the log position that a read must show to include every acknowledged write.
//
// A write is acknowledged only after etcd has it, so a current read of the log's head that
// starts after a request arrived is such a position. That needs neither an owner nor a write.
// Concurrent callers share one read, but never one that started before their call.
//
// If etcd is slow or does not answer this node, the other nodes are asked to read the head. If it
// answers none of them, the result is the highest position that a member has committed, provided
// that every member answers. Any one of them may have acknowledged a write that the others lack.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_READ_INDEX_H_
#define REPOTXN_CLUSTER_READ_INDEX_H_

#include <functional>
#include <memory>
#include <vector>

#include "../txn/store.h"
#include "../wal/lsn.h"
#include "../wal/node_name.h"
#include "../wal/peer_link.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::wal {
class Sequencer;
}  // namespace repotxn::wal

namespace repotxn::cluster {

struct ReadPoint {
  wal::Lsn lsn;
  // Whether etcd confirmed it. If not, it is the newest that the members have told.
  bool is_confirmed = false;
  // Only from Poll(): neither etcd nor any other node answered.
  bool is_isolated = false;
  // The other node that supplied `lsn`, or none.
  wal::NodeName source = {};
  // Only from Poll(): why an acknowledged write may lie beyond `lsn`, as kUnavailable, or OK.
  absl::Status doubt = {};
};

class ReadIndex {
 public:
  // Use Node::reads(). `store` must be a replica. `nodes` are asked while the members are unknown.
  // The pointers must outlive this object.
  //
  // Confirms no position below `known`, which returns an entry that another node has committed. It
  // is called on this object's threads, before each read of the head.
  ReadIndex(txn::Store* store, wal::Sequencer* sequencer, wal::PeerLink* link,
            std::vector<wal::NodeName> nodes, absl::Duration lease,
            std::function<wal::Lsn()> known);
  // Waits for its calls to etcd and other nodes, which take at most about a lease.
  ~ReadIndex();

  // The first calls of an outage wait for half a lease, or about a lease if nodes are silent too.
  // Later calls do not wait for a source that is known to be down. If a member is missing too, they
  // wait until etcd has had the time to elect a leader.
  //
  // Errors: kUnavailable neither etcd nor every member answers, `timeout` passed, or Stop() was
  // called.
  absl::StatusOr<ReadPoint> Locate(absl::Duration timeout);
  // For probes. Like Locate(), but a missing member is told at once, in the result's `doubt`.
  absl::StatusOr<ReadPoint> Poll(absl::Duration timeout);
  // Like Locate(), but waits for a confirmed position.
  absl::StatusOr<ReadPoint> Confirm(absl::Duration timeout);

  // Waits until transactions that begin on this node see `lsn`. Returns false after `timeout`.
  bool AwaitApplied(wal::Lsn lsn, absl::Duration timeout);
  // False if a local fault or the loss of etcd is known to keep this node from applying entries.
  bool CanCatchUp() const;

  // The other members, the owner first.
  std::vector<wal::NodeName> Peers() const;

  // Call it before the store closes. Idempotent.
  void Stop();

 private:
  friend class Node;
  // A txn::Freshness::Source.
  absl::StatusOr<wal::Lsn> CatchUp(const storage::WaitLimit& limit, bool is_patient);
  // A txn::Freshness::ReadSource.
  absl::Status CatchUpForRead(const storage::WaitLimit& limit);

  class Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_READ_INDEX_H_
