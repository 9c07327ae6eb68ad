// Moves the ownership of the log to this node and away from it. Both of the node's deciding threads
// use it, and so do the node's callers and its peers.
//
// Thread-safe, except for KeepOnlyWithMajority(). The arguments of the constructor must outlive it,
// but `recovery` is used only by the three calls that claim or keep the log. Errors are
// kUnavailable if too few nodes answer, or else those of the replica and the sequencer.
#ifndef REPOTXN_CLUSTER_NODE_OWNERSHIP_H_
#define REPOTXN_CLUSTER_NODE_OWNERSHIP_H_

#include <algorithm>
#include <atomic>
#include <optional>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/health/fault_watch.h"
#include "cluster/health/node_recovery.h"
#include "cluster/node/node_signal.h"
#include "cluster/node_options.h"
#include "cluster/peers/member_directory.h"
#include "cluster/peers/peer_probe.h"
#include "storage/base/sync.h"
#include "txn/store.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::cluster {

inline constexpr absl::string_view kTakeOverMethod = "node.take_over";
inline constexpr absl::Duration kAnswerTimeout = absl::Seconds(2);
// Between two looks at another node.
inline constexpr absl::Duration kLookPeriod = absl::Milliseconds(50);

// How often a node looks when nothing wakes it.
inline absl::Duration RoundTime(const NodeOptions& options) {
  return std::min(options.lease / 8, absl::Milliseconds(250));
}

class Ownership {
 public:
  Ownership(const NodeOptions& options, wal::NodeName self, txn::Store* store,
            EtcdSequencer* sequencer, wal::PeerLink* link, MemberDirectory* members,
            FaultWatch* faults, NodeRecovery* recovery, NodeSignal* signal);

  const wal::NodeName& self() const { return self_; }
  bool is_owner() const;
  // Whether the last look for a majority has found one, or the log was taken over since.
  bool has_majority() const ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Duration TakeOverTime() const;

  // Show or remove this node's row in etcd, unless the previous call of the two did the same. The
  // other nodes wait for an owner that has a row.
  void Announce();
  absl::Status Withdraw();
  // Puts the row again if it was deleted. Its lease lives on then, so no renewal notices.
  // kUnavailable.
  absl::Status RestoreAnnouncement();

  // These two have the contracts of Node's methods.
  absl::Status Transfer(const wal::NodeName& to);
  absl::StatusOr<wal::NodeName> AwaitSuccessor(const wal::NodeName& wanted);
  // Returns the first of `others` that has nearly all entries. `wanted` only words the error.
  absl::StatusOr<wal::NodeName> AwaitCaughtUp(const wal::NodeName& wanted,
                                              const std::vector<wal::NodeName>& others);
  // Calls Replica::TakeOver() and notifies the signal.
  absl::Status TakeOver(const std::optional<wal::ReplicaRecord>& judged = std::nullopt);

  // Takes the log from an owner that is gone, unless another node is faster.
  absl::Status Replace(const wal::ReplicaRecord& record);
  // Founds the store if etcd has no record of it, or takes the log if no announced node owns it.
  absl::Status ClaimWhatNobodyHas();
  // Releases the log after a lease without a majority that it can call and be called by. Only one
  // thread may call it.
  absl::Status KeepOnlyWithMajority(bool has_etcd = true);

 private:
  // Nothing if the node does not answer.
  std::optional<uint64_t> EntriesBehind(const wal::NodeName& node);
  absl::Status StandBackForOthers(const wal::ReplicaRecord& record);
  std::optional<std::vector<wal::NodeName>> ReachMajority(const wal::ReplicaRecord& record,
                                                          absl::Duration timeout);
  absl::Status FoundWithAll();
  absl::Status CheckMayBegin();

  const NodeOptions& options_;
  const wal::ReplicaKeys keys_;
  const wal::NodeName self_;
  txn::Store* const store_;
  EtcdSequencer* const sequencer_;
  wal::PeerLink* const link_;
  MemberDirectory* const members_;
  FaultWatch* const faults_;
  NodeRecovery* const recovery_;
  NodeSignal* const signal_;
  PeerProbe probe_;
  std::atomic<bool> is_announced_{false};
  std::atomic<bool> stands_back_{false};  // While it does, Announce() does nothing.
  absl::Duration next_look_;              // When KeepOnlyWithMajority() looks for a majority again.

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Duration reached_at_ ABSL_GUARDED_BY(mutex_);  // When a majority was last reached.
  absl::Duration missed_at_ ABSL_GUARDED_BY(mutex_);   // When it was last not reached.
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_OWNERSHIP_H_
