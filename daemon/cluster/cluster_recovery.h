// What an operator does when nodes of a replicated store, or the sequencer, have lost something, over HTTP.
//
//   POST /api/cluster/restore    {"without": [NODE, ...]}: after etcd was restored from a backup (services/log_restore.h)
//   POST /api/cluster/verify     whether all nodes show the same (services/replica_comparison.h)
//   POST /api/cluster/repair     {"node": NODE, "from": OTHER}: NODE begins again with a copy of another node's store, by default of
//                                the one that has the newest
//   POST /api/cluster/accept-loss  {"without": [NODE, ...], "confirm": DIGEST}: goes on without nodes that are gone for good and
//                                what only they had (services/replica/accepted_loss.cc); without "confirm" only says what that is
//
// Any node takes them.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_CLUSTER_RECOVERY_H_
#define REPOTXN_DAEMON_CLUSTER_RECOVERY_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "admin/base/call.h"
#include "cluster/node.h"
#include "daemon/http/http_message.h"

namespace repotxn::daemon {

// One printable line for each damaged file.
std::vector<std::string> DamageLines(const std::vector<cluster::NodeDamage>& nodes);

class ClusterRecovery {
 public:
  // `node` must outlive it.
  explicit ClusterRecovery(cluster::Node* node) : node_(node) {}

  // Adds to a status what the nodes say themselves, and what is at risk. kUnavailable: etcd does not answer.
  absl::Status AddRisks(admin::Json& status);

  // Answers a request to one of the addresses above; false: it is to another one.
  bool Handle(const HttpRequest& request, const BodyReader& body, ResponseWriter& out);

 private:
  cluster::Node* const node_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_RECOVERY_H_
