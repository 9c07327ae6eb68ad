// The JSON form of a verification, which the command-line tool also prints without a route.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_NODE_CALLS_H_
#define REPOTXN_ADMIN_NODE_CALLS_H_

#include "admin/base/call.h"
#include "txn/verify.h"

namespace repotxn::admin {

// {"ok": ..., "findings": [...], "notes": [...], "looked_at": {...}}
Json VerifyReportToJson(const txn::VerifyReport& report);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_NODE_CALLS_H_
