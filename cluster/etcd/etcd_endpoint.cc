#include "cluster/etcd/etcd_endpoint.h"

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "storage/os/address_probe.h"

namespace repotxn::cluster {

bool EtcdEndpoint::IsLocal() const {
  if (absl::StartsWith(target, "unix:")) return true;
  const std::string host = target.substr(0, target.rfind(':'));
  return host == "[::1]" || storage::IsLoopbackHost(host);
}

absl::StatusOr<EtcdEndpoint> ParseEtcdEndpoint(absl::string_view text) {
  const bool is_https = absl::StartsWithIgnoreCase(text, "https://");
  if (!is_https && !absl::StartsWithIgnoreCase(text, "http://")) {
    return EtcdEndpoint{std::string(text), EtcdEndpoint::Scheme::kNone};
  }
  const absl::string_view address = absl::StripSuffix(text.substr(text.find("//") + 2), "/");
  const size_t colon = address.rfind(':');
  int port = 0;
  if (address.find_first_of("/@?#") != absl::string_view::npos || colon == 0 ||
      colon == absl::string_view::npos || !absl::SimpleAtoi(address.substr(colon + 1), &port) ||
      port < 1 || port > UINT16_MAX) {
    return absl::InvalidArgumentError(
        "invalid etcd endpoint: expected http://HOST:PORT or https://HOST:PORT, without a user or "
        "a path");
  }
  return EtcdEndpoint{std::string(address),
                      is_https ? EtcdEndpoint::Scheme::kHttps : EtcdEndpoint::Scheme::kHttp};
}

}  // namespace repotxn::cluster
