// Makes a node's connections from its options, for Node::Open() and for a check of the options.
// Thread-safe.
#ifndef REPOTXN_CLUSTER_NODE_NODE_SETUP_H_
#define REPOTXN_CLUSTER_NODE_NODE_SETUP_H_

#include <memory>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "cluster/node_options.h"
#include "cluster/peers/grpc_peer_link.h"

namespace repotxn::cluster {

// Errors: kNotFound a certificate cannot be read; those of EtcdSequencer::Create().
absl::StatusOr<std::unique_ptr<EtcdSequencer>> MakeSequencer(const NodeOptions& options);

struct LoadedCertificates {
  GrpcPeerLink::Certificates pem;  // Empty if the node has none.
  absl::Time expiry = absl::InfiniteFuture();
};
// Errors: kNotFound, and those of CheckNodeCertificate().
absl::StatusOr<LoadedCertificates> LoadNodeCertificates(const NodeOptions& options);

// `self` is the node's name with its disk.
GrpcPeerLink::Options LinkOptionsOf(const NodeOptions& options, const wal::NodeName& self,
                                    GrpcPeerLink::Certificates pem);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_NODE_SETUP_H_
