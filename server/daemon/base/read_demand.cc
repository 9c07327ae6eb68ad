#include "server/daemon/base/read_demand.h"

#include <algorithm>

#include "absl/time/clock.h"
#include "server/admin/base/position.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::daemon {

absl::StatusOr<ReadDemand> ReadDemandOf(const HttpRequest& request, const txn::Store& store) {
  ReadDemand demand;
  if (const absl::string_view position = request.Header("repotxn-at-least"); !position.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(demand.at_least, admin::ParsePosition(position, store.incarnation()));
  }
  const absl::string_view strict = request.Header("repotxn-strict");
  if (!strict.empty() && strict != "true" && strict != "false") {
    return absl::InvalidArgumentError("invalid Repotxn-Strict header: expected true or false");
  }
  if (!strict.empty()) demand.is_strict = strict == "true";
  return demand;
}

absl::Time ReadDeadline(const HttpRequest& request, absl::Duration lease) {
  constexpr absl::Duration kReadPatience = absl::Seconds(10);
  return std::min(request.deadline, absl::Now() + std::max(kReadPatience, 2 * lease));
}

absl::Status AwaitCommitted(txn::Store& store, wal::Lsn lsn, absl::Time deadline) {
  if (lsn <= store.committed_lsn()) return absl::OkStatus();
  txn::BeginOptions begin = txn::LocalReading();
  begin.deadline = deadline;
  begin.at_least = lsn;
  return store.Begin(begin).status();
}

}  // namespace repotxn::daemon
