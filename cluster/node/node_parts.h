// The parts of a node with the calls that its API leaves out, for the router and the server. They
// are valid as long as the node.
#ifndef REPOTXN_CLUSTER_NODE_NODE_PARTS_H_
#define REPOTXN_CLUSTER_NODE_NODE_PARTS_H_

#include "cluster/node.h"
#include "cluster/peers/grpc_peer_link.h"
#include "cluster/peers/member_directory.h"

namespace repotxn::cluster {

inline GrpcPeerLink* GrpcLinkOf(Node* node) { return static_cast<GrpcPeerLink*>(node->link()); }

inline MemberDirectory* DirectoryOf(Node* node) {
  return static_cast<MemberDirectory*>(node->members());
}

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_NODE_PARTS_H_
