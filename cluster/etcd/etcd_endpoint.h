// The address of an etcd member, written as etcdctl takes it.
//
// Pure and thread-safe.
#ifndef REPOTXN_CLUSTER_ETCD_ENDPOINT_H_
#define REPOTXN_CLUSTER_ETCD_ENDPOINT_H_

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::cluster {

struct EtcdEndpoint {
  enum class Scheme : uint8_t { kNone, kHttp, kHttps };

  std::string target;  // For gRPC.
  Scheme scheme = Scheme::kNone;

  // Whether it is a loopback address or a Unix socket.
  bool IsLocal() const;
};

// Accepts http://HOST:PORT and https://HOST:PORT. Any other text is taken as a gRPC target, such as
// HOST:PORT. Returns kInvalidArgument for a URL without a port or with other parts. The message
// does not repeat the text, which may hold a password.
absl::StatusOr<EtcdEndpoint> ParseEtcdEndpoint(absl::string_view text);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_ENDPOINT_H_
