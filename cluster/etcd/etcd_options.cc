#include "cluster/etcd/etcd_options.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "cluster/etcd/etcd_endpoint.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr size_t kEtcdPrefixBytesMax = 128;

absl::Status CheckEtcdUser(const EtcdOptions& options) {
  const int passwords = !options.password.empty() + !options.password_file.empty();
  if (options.user.empty() && passwords > 0) {
    return absl::InvalidArgumentError("an etcd password needs a user");
  }
  if (!options.user.empty() && passwords != 1) {
    return absl::InvalidArgumentError("an etcd user needs either password or password_file");
  }
  return absl::OkStatus();
}

absl::Status CheckEtcdEndpoints(const EtcdOptions& options) {
  if (options.endpoints.empty()) {
    return absl::InvalidArgumentError("expected at least one etcd endpoint (HOST:PORT)");
  }
  bool are_all_http = true;
  for (const std::string& text : options.endpoints) {
    REPOTXN_ASSIGN_OR_RETURN(const EtcdEndpoint endpoint, ParseEtcdEndpoint(text));
    are_all_http = are_all_http && endpoint.scheme == EtcdEndpoint::Scheme::kHttp;
    if (!options.has_tls_files() && endpoint.scheme == EtcdEndpoint::Scheme::kNone &&
        !endpoint.IsLocal()) {
      return absl::InvalidArgumentError(
          "etcd holds hooks and configuration, and would be reached in clear text: write "
          "https://HOST:PORT or set its ca, or write http://HOST:PORT to allow that");
    }
  }
  if (are_all_http && options.has_tls_files()) {
    return absl::InvalidArgumentError(
        "the etcd endpoints start with http://, but ca or certificate is set: expected https://");
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckEtcdPrefix(absl::string_view prefix) {
  if (prefix.empty() || prefix.size() > kEtcdPrefixBytesMax || prefix.back() != '/' ||
      !std::all_of(prefix.begin(), prefix.end(), absl::ascii_isgraph)) {
    return absl::InvalidArgumentError(
        absl::StrCat("invalid etcd prefix: expected 1 to ", kEtcdPrefixBytesMax,
                     " printable ASCII characters without spaces, such as /team/git/"));
  }
  return absl::OkStatus();
}

absl::Status CheckEtcdOptions(const EtcdOptions& options) {
  if (options.certificate.empty() != options.private_key.empty()) {
    return absl::InvalidArgumentError("etcd needs both certificate and key, or neither");
  }
  REPOTXN_RETURN_IF_ERROR(CheckEtcdUser(options));
  REPOTXN_RETURN_IF_ERROR(CheckEtcdEndpoints(options));
  return CheckEtcdPrefix(options.prefix);
}

}  // namespace repotxn::cluster
