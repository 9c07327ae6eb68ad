// What `bucket status` shares with `status`. Pure and thread-safe.
#ifndef REPOTXN_CLI_VERBS_BUCKET_VERBS_H_
#define REPOTXN_CLI_VERBS_BUCKET_VERBS_H_

#include "server/admin/base/call.h"
#include "server/cli/verbs/show_reply.h"

namespace repotxn::cli {

// The bucket, cache use, hit rate and backlog in the result of admin::CacheStatusJson().
TextRows BucketSummaryRows(const admin::Json& status);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_VERBS_BUCKET_VERBS_H_
