// What a node needs to know of release 0.8.0, the oldest that it shares a cluster with.
//
// That release and all before it send no protocol number (cluster/peer.proto), and answer alike for
// a method that they lack and for one that they do not serve yet.
#ifndef REPOTXN_CLUSTER_PEERS_LAST_RELEASE_H_
#define REPOTXN_CLUSTER_PEERS_LAST_RELEASE_H_

#include "absl/strings/string_view.h"

namespace repotxn::cluster {

// The message with which it answers kUnimplemented if it has no handler. Its handlers use that code
// too, for data of a newer format.
inline constexpr absl::string_view kNoHandlerMessage = "the node does not support this method";

// Whether it serves `method` once it has started. Thread-safe.
bool LastReleaseHas(absl::string_view method);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_PEERS_LAST_RELEASE_H_
