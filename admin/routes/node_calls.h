// The routes that concern the node that is asked: verification and log consumers.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_NODE_CALLS_H_
#define REPOTXN_ADMIN_NODE_CALLS_H_

#include "absl/status/statusor.h"
#include "admin/base/call.h"
#include "admin/routes/routes.h"
#include "txn/verify.h"

namespace repotxn::admin {

absl::StatusOr<Reply> VerifyNode(const Matched& matched);
absl::StatusOr<Reply> ListLogConsumers(const Matched& matched);
absl::StatusOr<Reply> DropLogConsumer(const Matched& matched);

// {"ok": ..., "findings": [...], "notes": [...], "looked_at": {...}}
Json VerifyReportToJson(const txn::VerifyReport& report);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_NODE_CALLS_H_
