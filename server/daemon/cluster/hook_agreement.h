// Keeps pushes from a node whose --hooks-directory has other hooks than those of most members. The
// owner of the log runs the hooks of every push, so a failover would otherwise change the rules.
//
// Such a node declares a fault, and so hands the log over. That lets an operator change the hooks
// node by node: pushes get the new ones once a majority has them. The nodes compare the names and
// contents of the hooks, and not the path or other files of the directory.
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_CLUSTER_HOOK_AGREEMENT_H_
#define REPOTXN_DAEMON_CLUSTER_HOOK_AGREEMENT_H_

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "cluster/node.h"
#include "server/daemon/cluster/hook_digest.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "wal/node_name.h"

namespace repotxn::daemon {

// A node that will have a HookAgreement must name this in NodeOptions::embedder_methods. Otherwise
// the others take it for one that abstains while it starts.
inline constexpr absl::string_view kHooksMethod = "server.hooks";

// The digest of each member's hooks, which is empty if it has none.
struct HookVotes {
  std::map<wal::NodeName, std::string> digests = {};
  size_t unknown = 0;     // Members that have never answered, and may have any hooks.
  size_t abstaining = 0;  // Members that never tell: embedded nodes, and those of 0.8.0.
};

// The members because of which a node with the digest `own` must take no pushes; usually none. They
// have the same other hooks, and are a majority or could be one with the unknown members. Without a
// certain majority, a node that has hooks prevails over those that have none.
std::vector<wal::NodeName> OutvotedBy(const HookVotes& votes, const std::string& own);

class HookAgreement {
 public:
  // Answers the other nodes, and asks them regularly. `directory` may be empty. `node` must
  // outlive this object, and be stopped after it.
  HookAgreement(cluster::Node* node, const std::string& directory);
  ~HookAgreement();

  // kUnavailable if this node is outvoted, or has heard from no majority and so may be. It asks the
  // other nodes first only if it would refuse.
  absl::Status Check();
  // Ends the asking and the answering. It may be called again.
  void Stop();

 private:
  std::vector<wal::NodeName> Members() const;
  void AskOthers() ABSL_LOCKS_EXCLUDED(mutex_);
  HookVotes Count(const std::string& own) ABSL_LOCKS_EXCLUDED(mutex_);
  // Asks the others, and returns this node's fault, which is empty if it takes pushes.
  std::string Judge();

  cluster::Node* const node_;
  HookDigest digest_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // The last answer of each node, which still counts while it is down. No value: it abstains.
  std::map<wal::NodeName, std::optional<std::string>> answers_ ABSL_GUARDED_BY(mutex_);
  storage::Worker worker_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_CLUSTER_HOOK_AGREEMENT_H_
