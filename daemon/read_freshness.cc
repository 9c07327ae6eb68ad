#include "daemon/read_freshness.h"

#include <algorithm>

#include "absl/time/clock.h"
#include "admin/position.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kFreshnessPatience = absl::Seconds(10);

}  // namespace

absl::Status ReadFreshness::Await(const HttpRequest& request) {
  const absl::string_view position = request.Header("repotxn-at-least");
  const absl::string_view strict = request.Header("repotxn-strict");
  if (position.empty() && strict.empty()) return absl::OkStatus();
  txn::BeginOptions begin;
  begin.access = txn::Access::kReadOnly;
  begin.deadline = std::min(request.deadline, absl::Now() + kFreshnessPatience);
  if (!position.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(begin.at_least, admin::ParsePosition(position, store_->incarnation()));
  }
  if (!strict.empty()) {
    if (strict != "true") {
      return absl::InvalidArgumentError("invalid Repotxn-Strict header: expected true");
    }
    REPOTXN_ASSIGN_OR_RETURN(const wal::Lsn newest, node_ == nullptr ? store_->ReadBarrier()
                                                                     : node_->ReadBarrier(begin.deadline - absl::Now()));
    begin.at_least = std::max(begin.at_least, newest);
  }
  // What is read afterwards begins no earlier.
  return store_->Begin(begin).status();
}

}  // namespace repotxn::daemon
