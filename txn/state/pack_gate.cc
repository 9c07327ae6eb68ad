#include "txn/state/pack_gate.h"

#include <utility>

#include "storage/base/status_payload.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kEvictedPayload = "repotxn/evicted";

}  // namespace

bool IsEvicted(const absl::Status& status) {
  return status.GetPayload(kEvictedPayload).has_value();
}

absl::Status MarkEvicted(absl::Status status) {
  return storage::WithFields(std::move(status), kEvictedPayload, {{"place", "bucket"}});
}

}  // namespace repotxn::txn
