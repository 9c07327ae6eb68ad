// Tests a node's options against etcd and the other nodes, without a store and without changing
// anything. It may run before the first start, or beside the running node.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_NODE_SETUP_CHECK_H_
#define REPOTXN_CLUSTER_NODE_SETUP_CHECK_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "cluster/node_options.h"

namespace repotxn::cluster {

struct SetupFinding {
  // With kError the node would not start, or not work with the others.
  enum class Result : uint8_t { kOk, kWarning, kError };

  std::string subject;  // Such as "certificate", "etcd 10.0.0.1:2379" or "node b".
  Result result = Result::kOk;
  std::string detail;  // It may hold text from etcd or another node.
};

// Blocks for a few seconds for each endpoint and node that does not answer.
std::vector<SetupFinding> CheckSetup(const NodeOptions& options);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_SETUP_CHECK_H_
