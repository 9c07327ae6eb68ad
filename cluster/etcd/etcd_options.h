// How an etcd cluster is reached.
#ifndef REPOTXN_CLUSTER_ETCD_OPTIONS_H_
#define REPOTXN_CLUSTER_ETCD_OPTIONS_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "cluster/base/timeouts.h"

namespace repotxn::cluster {

// The prefix under which wal::ReplicaKeys names a store's keys.
inline constexpr absl::string_view kDefaultEtcdPrefix = "/repotxn/";

struct EtcdOptions {
  // The client addresses of all members (cluster/etcd/etcd_endpoint.h). The next one is tried when one fails.
  std::vector<std::string> endpoints;

  // PEM texts, not paths. Any of them turns TLS on, as does an https:// endpoint. Without a CA the system's are trusted.
  std::string ca_certificates{};
  std::string certificate{};
  std::string private_key{};

  // The least time without an answer after which a request also goes to the next member. It grows with the measured latency.
  // A request that went through a leader that died is never answered, so about etcd's election timeout is right.
  absl::Duration patience = absl::Milliseconds(250);

  // The lease of the cluster that uses this etcd (cluster/base/timeouts.h).
  absl::Duration lease = kDefaultLease;

  // With a user, exactly one of the other two. The file is read for each authentication, so it can be replaced at any time.
  std::string user{};
  std::string password{};
  std::string password_file{};

  // Takes the place of kDefaultEtcdPrefix in every key (cluster/etcd/etcd_prefix.h).
  std::string prefix{kDefaultEtcdPrefix};

  bool has_tls_files() const { return !ca_certificates.empty() || !certificate.empty(); }
};

// kInvalidArgument with the cause, which never holds the password. A remote endpoint without TLS is
// refused, unless it starts with http://.
absl::Status CheckEtcdOptions(const EtcdOptions& options);
// kInvalidArgument unless it is short, printable and ends with a slash.
absl::Status CheckEtcdPrefix(absl::string_view prefix);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_OPTIONS_H_
