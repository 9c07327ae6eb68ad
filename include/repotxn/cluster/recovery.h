// What an operator does when etcd or other nodes have lost something. Node::recovery() gives the
// object. Call it on any node, without the router, with names that Find() has returned.
//
// kUnavailable means that a node or etcd does not answer, and kAborted that somebody else has
// changed the rows in etcd; call again after either. An error that may have come after a change has
// the payload "repotxn/outcome". Every change is durable when its call returns OK.
//
// Thread-safe. Valid as long as the node.
#ifndef REPOTXN_CLUSTER_RECOVERY_H_
#define REPOTXN_CLUSTER_RECOVERY_H_

#include <vector>

#include "../txn/replica.h"
#include "../wal/node_name.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::cluster {

class Recovery {
 public:
  virtual ~Recovery() = default;

  // The node that an operator means, also while etcd does not know it. kNotFound, with the known
  // names.
  virtual absl::StatusOr<wal::NodeName> Find(absl::string_view name) const = 0;

  // Gives etcd the entries that it lacks after a loss of its data or a return to a backup. It needs
  // an answer from every node except those of `without`, which may know what no other does.
  // kFailedPrecondition: etcd lacks nothing, the nodes use different etcd clusters, or one that is
  // no member has newer entries. kDataLoss: two logs differ. No entry has changed after either.
  virtual absl::StatusOr<txn::RestoredLog> Restore(const std::vector<wal::NodeName>& without) = 0;
  // Tells what would be lost with the nodes `gone`, and gives that up if `confirmed` is the digest
  // of just that result, and not empty. kFailedPrecondition: nothing would be lost, one of them
  // answers, another node has to be asked, etcd has to be restored first, or the loss is not the
  // confirmed one.
  virtual absl::StatusOr<txn::AcceptedLoss> AcceptLoss(const std::vector<wal::NodeName>& gone,
                                                       absl::string_view confirmed) = 0;
  // Compares every ref, file, key and pack of the nodes at one LSN, while they serve. A difference
  // is a result. kUnavailable: fewer than two nodes can be compared, or one went away meanwhile.
  virtual absl::StatusOr<txn::ComparedReplicas> Compare() = 0;

  // Has `node` begin again with a copy of the store of `from`, or of the node that has the newest
  // if `from` is none. Only what differs is sent. Returns once `node` knows of it.
  // kFailedPrecondition: it owns the log, or may have entries that no other log has and whose loss
  // was not accepted. kInvalidArgument: both are the same node.
  virtual absl::Status Repair(const wal::NodeName& node, const wal::NodeName& from) = 0;
  // The same, but such entries are given up. The node keeps its old log in lost-found/.
  virtual absl::Status RepairAcceptingLoss(const wal::NodeName& node,
                                           const wal::NodeName& from) = 0;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_RECOVERY_H_
