// Replies about one node. The command-line tool also prints a verification without a route.
//
// Thread-safe.
#ifndef REPOTXN_ADMIN_NODE_CALLS_H_
#define REPOTXN_ADMIN_NODE_CALLS_H_

#include "server/admin/base/call.h"
#include "txn/store.h"
#include "txn/verify.h"

namespace repotxn::admin {

// {"ok": ..., "findings": [...], "notes": [...], "looked_at": {...}}
Json VerifyReportToJson(const txn::VerifyReport& report);

// Adds `node` in a cluster: behind a balancer, the client does not know which node answers.
Reply ReplyFromThisNode(txn::Store& store, Json body);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_NODE_CALLS_H_
