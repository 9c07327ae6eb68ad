// Changes which nodes are the members of a cluster. Node::members() gives the object.
//
// A node that starts with an empty disk copies the store and follows, but counts for nothing until
// it is added. If it has the name of a member, the owner puts it in that member's place once it has
// everything. A reader follows in the same way, and is never added.
//
// Only the owner of the log makes changes, so call them through WriteRouter::RunOnOwner(). A change
// is durable in etcd when it returns OK. Each may be repeated: what is done already is OK. Nodes
// are named as in the configuration.
//
// Errors of every change
//   kNotFound            there is no member of this name.
//   kFailedPrecondition  the change is not possible now; the message says why. The owner cannot
//                        remove or drain itself, see WriteRouter::HandOverToDepart().
//   kUnavailable         this node is not the owner, or etcd or a needed node does not answer.
//
// Thread-safe. Valid as long as the node.
#ifndef REPOTXN_CLUSTER_MEMBERS_H_
#define REPOTXN_CLUSTER_MEMBERS_H_

#include "../cluster/node_options.h"
#include "../wal/node_name.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace repotxn::cluster {

class Members {
 public:
  virtual ~Members() = default;

  // This node, with its disk.
  virtual const wal::NodeName& self() const = 0;
  // The member of this name, with its disk. kNotFound, with the names of the members.
  virtual absl::StatusOr<wal::NodeName> Find(const wal::NodeName& node) = 0;
  // Whether a member of this name was removed or replaced, and no member has the name now.
  virtual absl::StatusOr<bool> IsFormer(const wal::NodeName& node) = 0;

  // Makes a running node a member. The addresses that `expected` has must be the node's.
  // kFailedPrecondition: it was not started, is somewhere else, or has the name of a member.
  virtual absl::Status Add(const wal::NodeName& node, const NodeAddresses& expected) = 0;
  // OK for a former member. It also ends the wait for a silent reader; kFailedPrecondition for one
  // that runs.
  virtual absl::Status Remove(const wal::NodeName& node) = 0;
  // `by` may be the same name, if that node has another disk now.
  virtual absl::Status Replace(const wal::NodeName& node, const wal::NodeName& by) = 0;
  // A drained member takes no ownership.
  virtual absl::Status SetDrained(const wal::NodeName& node, bool is_drained) = 0;
  // OK if the cluster goes on with all its data when this member stops.
  virtual absl::Status CheckMayStop(const wal::NodeName& node) = 0;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_MEMBERS_H_
