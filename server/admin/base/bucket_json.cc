#include "server/admin/base/bucket_json.h"

#include <string>

namespace repotxn::admin {

Json CacheStatusJson(const txn::CacheStatus& status) {
  return {{"state", std::string(txn::CacheStateName(status.state))},
          {"url", status.url},
          {"prefix", status.prefix},
          {"problems", status.problems},
          {"is_reachable", status.is_reachable},
          {"is_measured", status.is_measured},
          {"cache_bytes_max", status.cache_bytes_max},
          {"cached_bytes", status.cached_bytes},
          {"cached_repositories", status.cached_repositories},
          {"backlog_bytes", status.backlog_bytes},
          {"waiting", status.waiting},
          {"hits", status.hits},
          {"misses", status.misses},
          {"uploaded_bytes", status.uploaded_bytes},
          {"downloaded_bytes", status.downloaded_bytes},
          {"evicted_bytes", status.evicted_bytes},
          {"deleted_bytes", status.deleted_bytes},
          {"bucket_calls", status.bucket_calls},
          {"bucket_errors", status.bucket_errors},
          {"is_claimed", status.is_claimed},
          {"unclaimed_bytes", status.unclaimed_bytes}};
}

}  // namespace repotxn::admin
