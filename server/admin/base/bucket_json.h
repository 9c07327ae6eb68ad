// The state of a node's bucket and cache as JSON. Pure and thread-safe.
#ifndef REPOTXN_ADMIN_BASE_BUCKET_JSON_H_
#define REPOTXN_ADMIN_BASE_BUCKET_JSON_H_

#include "server/admin/base/call.h"
#include "services/bucket_cache.h"

namespace repotxn::admin {

Json CacheStatusJson(const txn::CacheStatus& status);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BASE_BUCKET_JSON_H_
