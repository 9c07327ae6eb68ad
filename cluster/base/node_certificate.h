// Checks the certificate of a node before it is used. With a wrong one the node would start, and
// only the other nodes would know why they cannot reach it.
//
// Thread-safe (pure functions).
#ifndef REPOTXN_CLUSTER_BASE_NODE_CERTIFICATE_H_
#define REPOTXN_CLUSTER_BASE_NODE_CERTIFICATE_H_

#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "wal/node_name.h"

namespace repotxn::cluster {

// The arguments are PEM texts; intermediate certificates follow the node's. Returns when the first
// certificate of the chain expires.
//
// kInvalidArgument, with the cause: it does not have the node's name, does not fit the key, cannot
// be used by both a server and a client, is not valid at `now`, or is not signed by the authority.
absl::StatusOr<absl::Time> CheckNodeCertificate(const wal::NodeName& node,
                                                absl::string_view authority,
                                                absl::string_view certificate,
                                                absl::string_view key, absl::Time now);

// Empty unless `expiry` is less than 30 days away. It goes behind the name of a node.
std::string ExpiryWarning(absl::Time expiry, absl::Time now);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_BASE_NODE_CERTIFICATE_H_
