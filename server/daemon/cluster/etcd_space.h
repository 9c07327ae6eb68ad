// The server's part in watching etcd's space: finds the quota, and reports the figures.
// All functions are thread-safe.
#ifndef REPOTXN_DAEMON_ETCD_SPACE_H_
#define REPOTXN_DAEMON_ETCD_SPACE_H_

#include <cstdint>
#include <optional>

#include "absl/strings/string_view.h"
#include "cluster/node_options.h"
#include "cluster/survey.h"
#include "server/admin/base/json_fields.h"

namespace repotxn::daemon {

// The quota in the text of etcd's /metrics. Nothing if it is absent, malformed or disabled.
std::optional<int64_t> ParseEtcdQuota(absl::string_view metrics);

// Returns `options` with a `read_quota` that gets /metrics from the etcd endpoints in them.
cluster::NodeOptions WithEtcdQuotaReader(cluster::NodeOptions options);

// Adds the object `etcd_space` and its risks to the response of `cluster status`.
void AddEtcdUsage(const cluster::EtcdUsage& usage, admin::Json& status);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_ETCD_SPACE_H_
