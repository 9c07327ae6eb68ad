// Keeps a reader among the nodes that have a position in etcd, from before it copies the store
// until it stops. Whoever removes data waits for those nodes only. So a reader that may have been
// missing from that list must catch up before it trusts its own state again.
//
// Thread-safe, apart from Renew(). The arguments of the constructor and of Attach() must outlive
// it.
#ifndef REPOTXN_CLUSTER_NODE_READER_LISTING_H_
#define REPOTXN_CLUSTER_NODE_READER_LISTING_H_

#include <atomic>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cluster/node_options.h"
#include "services/replica/replica_engine.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/clock.h"
#include "wal/replicated/replica_rows.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

class ReaderListing {
 public:
  ReaderListing(const NodeOptions& options, wal::NodeName self, wal::Sequencer* sequencer,
                storage::Clock* clock);

  // Lists the node if etcd answers, and calls Renew() on a thread from then on.
  // kFailedPrecondition: a member has its name.
  absl::Status Start();
  void Stop() { worker_.Stop(); }
  // After Stop(), lets the owner forget the node without waiting for it. kUnavailable.
  absl::Status Withdraw();
  // Call it once the store is open. Until then the node is listed at the start of the log.
  void Attach(const txn::ReplicaEngine* replica) { replica_.store(replica); }

  // Confirms that the node is listed, or else writes the missing rows and returns kUnavailable.
  // Other errors are the sequencer's. One call at a time.
  absl::Status Renew() ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether the node is certain to be listed, and `committed` includes every entry from before.
  bool Covers(wal::Lsn committed) const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  absl::Status Announce();
  absl::Status PutPositionIfAbsent();

  const NodeOptions& options_;
  const wal::NodeName self_;
  const wal::ReplicaKeys keys_;
  wal::Sequencer* const sequencer_;
  storage::Clock* const clock_;
  std::atomic<const txn::ReplicaEngine*> replica_ = nullptr;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Duration listed_until_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
  wal::Lsn listed_since_ ABSL_GUARDED_BY(mutex_);
  storage::Worker worker_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_READER_LISTING_H_
