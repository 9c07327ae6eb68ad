#include "server/daemon/cluster/etcd_space.h"

#include <openssl/ssl.h>

#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "server/http/client.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kEtcdMetricsTimeout = absl::Seconds(2);
constexpr size_t kEtcdMetricsBytesMax = 8 << 20;

absl::StatusOr<std::string> GetEtcdMetrics(const std::string& endpoint,
                                           const cluster::CertificateFiles& files) {
  const bool has_tls = !files.ca.empty() || !files.certificate.empty();
  const absl::string_view scheme = absl::StrContains(endpoint, "://") ? ""
                                   : has_tls                          ? "https://"
                                                                      : "http://";
  REPOTXN_ASSIGN_OR_RETURN(http::Url url, http::ParseUrl(absl::StrCat(scheme, endpoint)));
  http::ClientOptions options{.response_bytes_max = kEtcdMetricsBytesMax};
  if (url.is_https) {
    REPOTXN_ASSIGN_OR_RETURN(options.tls, http::TlsContext::ForClient(files.ca));
    SSL_CTX* const context = options.tls->get();
    if (!files.certificate.empty() &&
        (SSL_CTX_use_certificate_chain_file(context, files.certificate.c_str()) != 1 ||
         SSL_CTX_use_PrivateKey_file(context, files.key.c_str(), SSL_FILETYPE_PEM) != 1)) {
      return absl::InvalidArgumentError(http::TakeTlsError());
    }
  }
  http::Client client(std::move(url), std::move(options));
  REPOTXN_ASSIGN_OR_RETURN(
      http::ClientResponse response,
      client.Send({.target = "/metrics", .deadline = absl::Now() + kEtcdMetricsTimeout}));
  return std::move(response.body);
}

}  // namespace

std::optional<int64_t> ParseEtcdQuota(absl::string_view metrics) {
  for (absl::string_view line : absl::StrSplit(metrics, '\n')) {
    if (!absl::ConsumePrefix(&line, "etcd_server_quota_backend_bytes ")) continue;
    double bytes = 0;
    if (absl::SimpleAtod(line, &bytes) && bytes >= 1 && bytes <= 1e18) {
      return static_cast<int64_t>(bytes);
    }
  }
  return std::nullopt;
}

cluster::NodeOptions WithEtcdQuotaReader(cluster::NodeOptions options) {
  options.etcd_space.read_quota = [endpoints = options.endpoints,
                                   files = options.etcd_certificates]() -> std::optional<int64_t> {
    for (const std::string& endpoint : endpoints) {
      const auto quota = ParseEtcdQuota(GetEtcdMetrics(endpoint, files).value_or(""));
      if (quota) return quota;
    }
    return std::nullopt;
  };
  return options;
}

void AddEtcdUsage(const cluster::EtcdUsage& usage, admin::Json& status) {
  admin::Json& space = status["etcd_space"];
  if (usage.is_reported) {
    space["size_bytes"] = usage.file_bytes;
    space["in_use_bytes"] = usage.used_bytes;
    space["alarms"] = usage.alarms;
  }
  space["quota_bytes"] = usage.quota_bytes;
  space["quota_assumed"] = usage.is_quota_assumed;
  space["retained_bytes"] = usage.retained_bytes;
  space["retention_bytes"] = usage.retention_bytes;
  space["compacts"] = usage.not_compacted_because.empty();
  for (const std::string& risk : cluster::RisksOfEtcdUsage(usage)) {
    status["risks"].push_back(risk);
    status["at_risk"] = true;
  }
  if (usage.is_full) status["writable"] = false;
}

}  // namespace repotxn::daemon
