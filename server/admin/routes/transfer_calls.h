// What a client needs of the route that imports a repository. Thread-safe.
#ifndef REPOTXN_ADMIN_TRANSFER_CALLS_H_
#define REPOTXN_ADMIN_TRANSFER_CALLS_H_

#include "absl/status/statusor.h"
#include "server/admin/base/call.h"
#include "txn/import.h"

namespace repotxn::admin {

// The call that does what Imports::Import() does. It refers to `stream`.
Call ImportCall(const txn::RepositoryPath& path, const txn::ByteSource& stream,
                const txn::ImportOptions& options);

Json ImportReportToJson(const txn::ImportReport& report);
// kUnavailable if `body` is not a report.
absl::StatusOr<txn::ImportReport> ImportReportFromJson(const Json& body);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_TRANSFER_CALLS_H_
