// The routes that show what a store is doing; see docs/server/running.md. Thread-safe.
#ifndef REPOTXN_ADMIN_ACTIVITY_CALLS_H_
#define REPOTXN_ADMIN_ACTIVITY_CALLS_H_

#include "absl/status/statusor.h"
#include "admin/base/call.h"
#include "admin/routes/routes.h"

namespace repotxn::admin {

absl::StatusOr<Reply> ShowStoreStatus(const Matched& matched);
absl::StatusOr<Reply> ShowActivity(const Matched& matched);
absl::StatusOr<Reply> ListConflicts(const Matched& matched);
absl::StatusOr<Reply> ListOpenTransactions(const Matched& matched);
absl::StatusOr<Reply> AbortOpenTransaction(const Matched& matched);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_ACTIVITY_CALLS_H_
