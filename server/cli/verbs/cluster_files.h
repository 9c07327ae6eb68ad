// The files that `repotxn cluster init` writes. docs/server/cluster.md lists them.
//
// Thread-safe, but two calls must not write to one directory.
#ifndef REPOTXN_CLI_VERBS_CLUSTER_FILES_H_
#define REPOTXN_CLI_VERBS_CLUSTER_FILES_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/cli/verbs/admin_verbs.h"

namespace repotxn::cli {

struct PlannedNode {
  std::string name;
  std::string host;  // An IPv6 address has no brackets.
  int peer_port = 7400;
  int http_port = 8470;
  bool is_reader = false;

  std::string url() const;
};

struct ClusterPlan {
  std::string directory;
  std::vector<PlannedNode> nodes;
  std::string store_id;  // Empty for a new store.
  std::vector<std::string> endpoints;
  std::string etcd_user;
  std::string etcd_prefix;
  // Local files, of which each node gets a copy. Any may be empty.
  std::string etcd_ca;
  std::string etcd_certificate;
  std::string etcd_key;
  std::string etcd_password_file;
};

// Reads NAME=HOST[:PEER-PORT[:HTTP-PORT]]. kInvalidArgument.
absl::StatusOr<PlannedNode> ParsePlannedNode(absl::string_view text);

// Reads the arguments of the verb, and does no I/O. kInvalidArgument.
absl::StatusOr<ClusterPlan> ReadClusterPlan(const AdminArguments& arguments);

// Writes a directory for each node that has none yet, and returns their names. The authority, the
// store's id and the token of an earlier call are used again, and the authority is extended. What
// it has written is durable, and a directory appears whole or not at all.
//
// Errors: kInvalidArgument if an input file cannot be used; kAlreadyExists if the directory holds
// something else or a node that is not in the plan, or if every node has its directory; those of
// the file system.
absl::StatusOr<std::vector<std::string>> WriteClusterFiles(const ClusterPlan& plan, absl::Time now);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_VERBS_CLUSTER_FILES_H_
