// The configuration of one node of a replicated store, a file of JSON:
//
//   {
//     "store": "5f0c…",                        32 hex digits, the same on every node, chosen once (`openssl rand -hex 16`)
//     "node": "a",                             which of `nodes` this one is
//     "nodes": {"a": {"peer": "10.0.0.1:7400", "url": "http://10.0.0.1:8470"}, …},     1 to 7, this one too
//     "listen": "0.0.0.0:7400",                optional: where this node listens, if not at its own "peer"
//     "etcd": {"endpoints": ["10.0.0.1:2379", …], "ca": "FILE", "certificate": "FILE", "key": "FILE",
//              "user": "NAME", "password_file": "FILE", "prefix": "/repotxn/"},        or "password"; only endpoints are required
//     "certificates": {"ca": "FILE", "certificate": "FILE", "key": "FILE"},            of the nodes among themselves
//     "reader": true,                          optional: see `is_reader`
//     "lease": "3s"                            an owner that is not heard of for so long is replaced; [1s, 5min]
//   }
//
// `nodes` are those that the store is founded with. Later it is enough when some of them are there still: the others are learned
// from them, and addresses that stand here hold (cluster/members.h).
//
// Without certificates everything is on loopback. Unknown and duplicate fields are refused. The text is UTF-8
// and may have comments (`//` and `/* */`), field names ignore letter case, and a FILE may start with ~. A relative FILE
// that is not in the working directory is looked for beside the configuration file.
//
// Thread-compatible.
#ifndef REPOTXN_CLUSTER_NODE_OPTIONS_H_
#define REPOTXN_CLUSTER_NODE_OPTIONS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "../storage/id128.h"
#include "../storage/wait_limit.h"
#include "../wal/node_name.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::cluster {

struct EtcdOptions;

// Whether the node compacts etcd, which discards the old revisions of every program's keys.
enum class EtcdCompaction : uint8_t {
  kAuto,  // Only while the node can see that all keys belong to stores.
  kOn,
  kOff,
};

struct EtcdSpaceOptions {
  static constexpr int64_t kRetentionMin = 64 << 10;
  static constexpr int64_t kQuotaMin = 1 << 20;

  EtcdCompaction compact = EtcdCompaction::kAuto;
  // The most bytes of log entries to keep in etcd. A small or shared quota lowers it.
  int64_t retention_bytes = int64_t{128} << 20;
  // etcd's --quota-backend-bytes, or 0 to detect it.
  int64_t quota_bytes = 0;
  // Optional. Finds the quota of an etcd before 3.6, whose API does not report it. A thread of the
  // node calls it about once a minute, and Node::Stop() waits for it.
  std::function<std::optional<int64_t>()> read_quota = nullptr;
};

// Paths of PEM files. Between nodes, all three or none. For etcd, `ca` and the other two are independent.
struct CertificateFiles {
  std::string ca, certificate, key;
};

struct NodeAddresses {
  std::string peer;  // "host:port", for the other nodes
  std::string url;   // "http://host:port" or "https://host:port", for clients
};

struct NodeOptions {
  StoreId store;
  wal::NodeName self;
  std::map<wal::NodeName, NodeAddresses> nodes;
  std::vector<std::string> endpoints;  // of etcd
  CertificateFiles etcd_certificates;
  CertificateFiles certificates;
  absl::Duration lease = absl::Seconds(3);
  EtcdSpaceOptions etcd_space = {};  // "compact", "retention" and "quota" under "etcd"
  // With a user, exactly one of the other two.
  std::string etcd_user{}, etcd_password{}, etcd_password_file{};
  // The store's keys are PREFIX<store>/... Ends with a slash. The same on every node, for the life of its directory.
  std::string etcd_prefix = "/repotxn/";
  // "host:port" to listen on for the other nodes. Empty: this node's own `peer` address, which is the one that it announces.
  std::string listen_address{};

  // The file has neither of these. A stop request ends a copy of the store in Node::Open(), which then returns kCancelled. If one is
  // possible, Open() also waits for a source that has gone away during a copy, instead of failing.
  storage::CancellationToken cancellation{};
  // Called while Open() copies the store, with words such as "is copying the store of node a: 3 of 70 repositories, 12 MiB received".
  // It runs on one thread at a time, not always the caller's, and must return soon.
  std::function<void(const std::string& progress)> on_progress = nullptr;

  // The node serves reads and forwards writes without ever becoming a member. Its `nodes` are the members and itself, and the
  // members' `nodes` do not have it.
  bool is_reader = false;

  // The methods that the embedder will serve on the node's link once Open() has returned. Until it does, their callers are told that
  // the node is starting, and not that it lacks them. The file does not have this.
  std::vector<std::string> embedder_methods{};

  std::vector<wal::NodeName> names() const;
};

// kInvalidArgument with the line and the cause.
absl::StatusOr<NodeOptions> ParseNodeOptions(absl::string_view text);
// The same for the content of the file `name`, which errors mention.
absl::StatusOr<NodeOptions> ParseNodeOptionsFile(absl::string_view name, absl::string_view text);

// The settings for the etcd client, with the paths of the certificates in place of their text.
EtcdOptions EtcdOptionsOf(const NodeOptions& options);

// Checks options that were set in code. Unlike the file, they may have any text as a URL. kInvalidArgument.
absl::Status CheckNodeOptions(const NodeOptions& options);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_OPTIONS_H_
