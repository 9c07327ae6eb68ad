// One node of a replicated store: opens it with its sequencer and its link to the others, follows, and owns the log when it is
// its turn.
//
// What it does by itself:
//   * announces its addresses under a lease, and learns those of new nodes (cluster/members.h);
//   * replaces an owner whose announcement has lapsed, when it comes first; one whose process is gone at once;
//   * follows what the owner commits; after it has lost ownership, or the sequencer was away, it follows again, and takes the log
//     back when nobody else has it;
//   * founds the store's rows when there are none: the first of `nodes` by name does, once all are there;
//   * gives the log up when it can call, or be called by, no majority of the replicas for a lease, and takes it only when it can: who
//     can talk to the sequencer alone could commit nothing that has payload, and nobody could forward writes to it;
//   * believes only the etcd cluster that it belongs to, and stops writing when a replica knows of a
//     newer epoch than that etcd shows;
//   * hands the log over when a local fault makes it refuse writes, and leaves it to healthier nodes;
//   * asks to be restarted when its store has stopped after an I/O error and the disk works again;
//   * bounds its use of etcd, and removes payload that nobody will commit;
//   * begins with a copy of another node's store when it has none, its own is too damaged to open, or it was away for longer
//     than the log is kept;
//   * follows also when it is no member of the store, or not yet; it says so, and takes no writes unless it is a reader.
//
// Leases decide when somebody tries, never who may write: that is the epoch in the sequencer.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_NODE_H_
#define REPOTXN_CLUSTER_NODE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "../cluster/members.h"
#include "../cluster/node_options.h"
#include "../cluster/read_index.h"
#include "../cluster/recovery.h"
#include "../cluster/survey.h"
#include "../txn/replica.h"
#include "../txn/store.h"
#include "../wal/peer_link.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::cluster {

class Node {
 public:
  // Opens the store at `root`, made when it is absent, and starts the node's work. A node that has a store need not reach the
  // others yet. `restart` is called, once and from a thread of the node, when it can go on only if it is stopped and opened again:
  // it needs a copy, or recovery after an I/O error.
  // It must not be empty, and must not call Stop() itself, which joins that thread.
  //
  // A copy of the store can take hours; see NodeOptions::cancellation and on_progress.
  //
  // Errors: those of CheckNodeOptions(), txn::Store::Open() and txn::CopyStore(), and of the address for the other nodes. kNotFound
  // or kInvalidArgument if the node's certificate cannot be read, or the other nodes would refuse it. kCancelled.
  // kFailedPrecondition for a reader that has the name of a member.
  static absl::StatusOr<std::unique_ptr<Node>> Open(const std::string& root, const txn::StoreOptions& store_options,
                                                    const NodeOptions& options, std::function<void()> restart);
  // As Stop().
  ~Node();

  txn::Store* store();
  const NodeOptions& options() const;
  // Who there is, and how that changes.
  Members* members();
  // For reads that must include every acknowledged write.
  ReadIndex* reads();
  // The authenticated link to the other nodes, for methods of the embedder. At most kEmbedderCallsMax of their handlers may run at
  // once, so that replication always finds a thread. Remove the handlers before the node is destroyed.
  wal::PeerLink* link();
  static constexpr int kEmbedderCallsMax = 1024;

  // Whether it is one of the replicas, as far as it knows.
  bool is_member() const;
  // NodeOptions::is_reader, unless it is a member after all.
  bool is_reader() const;
  // False for a reader that the cluster may have stopped waiting for, until it is listed again and has caught up. Its state may show
  // objects that were expunged, so serve a read only after waiting for a point of reads() that is not isolated.
  bool may_serve_stale_reads() const;
  bool is_owner() const;
  // The node that is believed to own the log; none while nobody does.
  wal::NodeName owner() const;
  // Waits until some node owns the log; returns it, or none after `timeout`.
  wal::NodeName AwaitOwner(absl::Duration timeout);
  // How long it may take to replace a silent owner, even together with the leader of etcd: the lease and six seconds, and more
  // while etcd is slow.
  absl::Duration FailOverTime() const;
  // Waits until another node than `known` is believed to own it, or nobody, or `timeout` has passed.
  void AwaitOtherOwner(const wal::NodeName& known, absl::Duration timeout);
  // OK: it follows, or owns. Else why reads may be old here, or why it has stopped. kFailedPrecondition: it is neither a member
  // nor a reader.
  absl::Status Health() const;
  // Whether a write that is sent to this node would find an owner that commits, as of a moment ago. Does not block. kUnavailable.
  absl::Status CheckReachesOwner() const;
  // The readiness probe: CheckReachesOwner(), Health(), and the local faults that are known. Does not block. kUnavailable.
  // To probe the disk as well, call txn::Store::Readiness() and CheckFit().
  absl::Status CheckWritable() const;

  // An entry that is not older than anything that was acknowledged, by whichever node, before the call: who begins a transaction
  // here at_least there reads strictly. The owner tells it. kUnavailable: nobody owned the log for `timeout`.
  absl::StatusOr<wal::Lsn> ReadBarrier(absl::Duration timeout);

  // Everything that can be asked about the whole cluster. kUnavailable: the sequencer does not answer.
  absl::StatusOr<ClusterStatus> Status();
  // What etcd and the nodes say, for RisksOf() and IsWritable(). Returns within about a lease, with whatever has answered.
  Survey TakeSurvey();
  // Before Transfer(): a replica that answers and has the newest entries but for a few, for which it waits a little: `wanted`, or some
  // other than this node when that is none. A node with a fault is chosen only if this one has a fault too.
  // kUnavailable: there is none.
  absl::StatusOr<wal::NodeName> AwaitSuccessor(const wal::NodeName& wanted);
  // Planned: `to` owns the log when this returns OK. The caller holds back new commits meanwhile, or they are refused.
  // WriteRouter::HandOver() does both.
  // kFailedPrecondition: this node does not own it. kUnavailable: `to` is far behind, and this node keeps the log; or
  // it did not take it, and some node will within a lease.
  absl::Status Transfer(const wal::NodeName& to);

  // When something was lost.
  Recovery* recovery();
  // The damage on each replica that answers.
  std::vector<NodeDamage> CollectDamage(DamageReports::Depth depth);
  // One printable line for each replica that answers and has a local fault, such as a full disk.
  std::vector<std::string> CollectFaults();
  // kUnavailable: this node has a fault or little disk space, and another one is healthier. Asks the others only in that case.
  absl::Status CheckFit();
  // Reports a write of about `bytes` that has failed here. If this machine caused that, the owner hands over to a healthier node.
  void NoteWriteFailure(const absl::Status& failure, int64_t bytes);

  // etcd's size and alarms, and this store's share; see RisksOfEtcdUsage(). The first asks etcd, the second is a few seconds old.
  EtcdUsage CurrentEtcdUsage() const;
  EtcdUsage LastEtcdUsage() const;

  // Reads the node's certificate files again and uses them for new connections. After an error, as of Open(), the old ones stay.
  absl::Status ReloadCertificates();
  // When the certificate, or one of its chain, expires. Infinite without one.
  absl::Time certificate_expiry() const;
  // Declares a setting of the embedder that should be equal on all nodes. WarningsOf() a survey shows the values where it is not,
  // except those that start with kHiddenSetting. The other nodes get the value, so give a digest in place of a secret.
  void DeclareSetting(const std::string& name, const std::string& value);
  // Declares why the embedder refuses some writes on this node, or with "" that it no longer does. Surveys show "node NAME " and
  // `fault` as a risk, and the node leaves the log to one without a fault.
  void DeclareFault(std::string fault);

  // Hands the log over if it can, withdraws the node's announcement, and closes the store. The calls of the WriteRouter
  // must have returned.
  absl::Status Stop();

 private:
  class Impl;
  explicit Node(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_H_
