// How new a read must be, as its headers say:
//
//   Repotxn-Strict: true         in a cluster, fail instead of answering without confirmation
//   Repotxn-Strict: false        in a cluster, answer from what the node has
//   Repotxn-At-Least: POSITION   show at least this entry (server/admin/base/position.h)
//
// Thread-safe.
#ifndef REPOTXN_DAEMON_BASE_READ_DEMAND_H_
#define REPOTXN_DAEMON_BASE_READ_DEMAND_H_

#include <optional>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/daemon/http/http_message.h"
#include "txn/store.h"
#include "wal/lsn.h"

namespace repotxn::daemon {

struct ReadDemand {
  wal::Lsn at_least;
  std::optional<bool> is_strict;
};

// Errors: kInvalidArgument if a header is malformed; kFailedPrecondition if the position is of
// another incarnation than that of `store`.
absl::StatusOr<ReadDemand> ReadDemandOf(const HttpRequest& request, const txn::Store& store);

// The time by which the response to a read must start. `lease` is zero outside a cluster.
absl::Time ReadDeadline(const HttpRequest& request, absl::Duration lease);

// Waits until `store` has committed `lsn`. Errors are those of Store::Begin().
absl::Status AwaitCommitted(txn::Store& store, wal::Lsn lsn, absl::Time deadline);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_BASE_READ_DEMAND_H_
