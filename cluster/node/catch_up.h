// Brings a node level with the cluster when it starts without a store, with a damaged one, or far
// behind: copies the store of another node, and then applies what was committed meanwhile.
//
// Those entries come from etcd while it has them. Otherwise they come from a watch that began with
// the copy (cluster/etcd/spooled_watch.h), or from the source (services/replica/held_log.h).
//
// One thread makes all calls. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_NODE_CATCH_UP_H_
#define REPOTXN_CLUSTER_NODE_CATCH_UP_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/etcd/log_subscription.h"
#include "cluster/node_options.h"
#include "cluster/peers/member_directory.h"
#include "cluster/peers/stoppable_link.h"
#include "services/replica/held_log.h"
#include "services/replica/store_copy.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"

namespace repotxn::cluster {

class CatchUp {
 public:
  // `root` is the path of `file_system`.
  CatchUp(const NodeOptions& options, std::string root, storage::FileSystem* file_system,
          EtcdSequencer* sequencer, GrpcPeerLink* link, MemberDirectory* members);
  // Lets the source free its log.
  ~CatchUp();
  CatchUp(const CatchUp&) = delete;
  CatchUp& operator=(const CatchUp&) = delete;

  // Call these two while the store is closed. Their errors are kCancelled and those of
  // txn::CopyStore().
  absl::Status CopyIfNeeded();
  // Returns `damage` if there is no other node that could have the store.
  absl::Status ReplaceDamagedStore(const absl::Status& damage);

  bool has_copied() const { return complete_at_.has_value(); }

  // Follows the log until the store shows one moment and is close to the head. Does nothing unless
  // a copy was made.
  //
  // Errors: kCancelled; kOutOfRange nobody has the next entry any more, and the node has to be
  // opened again; those of Replica::Follow().
  absl::Status Follow(txn::Store* store, LogSubscription* subscription);

 private:
  absl::StatusOr<std::optional<wal::LogPosition>> ReadTrim();
  absl::Status CopyFromAnyNode();
  absl::Status CopyFrom(const wal::NodeName& source, std::vector<wal::NodeName> witnesses);
  // Has `source` keep its log until the next call, or the end of this object.
  void HoldLogOn(const wal::NodeName& source);
  absl::Status FollowTo(wal::Lsn target, txn::Store* store, LogSubscription* subscription);
  // Whether the failure may pass, and the caller of Node::Open() can end the wait for that.
  bool IsWorthWaitingFor(const absl::Status& failure) const;
  // Logs `failure` if it is new, and waits a moment. kCancelled.
  absl::Status PauseAfter(const absl::Status& failure);
  absl::Status CheckNotCancelled() const;
  // Tells the caller of Node::Open() and the other nodes.
  void Report(std::string progress) ABSL_LOCKS_EXCLUDED(mutex_);

  const NodeOptions& options_;
  const std::string root_;
  const wal::ReplicaKeys keys_;
  storage::FileSystem* const file_system_;
  EtcdSequencer* const sequencer_;
  MemberDirectory* const members_;
  GrpcPeerLink* const whole_link_;
  StoppableLink link_;

  std::optional<wal::Lsn> complete_at_;  // Set once a copy was made.
  std::unique_ptr<RowWatch> spool_;
  std::optional<txn::HeldLog> held_;
  bool is_source_starting_ = false;  // As the last CopyFromAnyNode() has found.
  std::string logged_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::string progress_ ABSL_GUARDED_BY(mutex_);
  wal::LogPosition applied_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<storage::Worker> renewal_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_CATCH_UP_H_
