// The last step of a restore, and of accepting a loss. Thread-safe.
#ifndef REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_
#define REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "services/replica/replica_engine.h"
#include "storage/base/unknown_outcome.h"
#include "storage/log.h"

namespace repotxn::txn {

// Claims the log whose rows were just written in `epoch`, and returns whether some node owns it. A
// failed claim is no error, because the rows are back, the nodes go on claiming, and a second call
// would find nothing to do. kAborted, with an unknown outcome: the rows have gone back again.
inline absl::StatusOr<bool> TakeRestoredLog(ReplicaEngine& replica, uint64_t epoch) {
  const absl::Status taken = replica.TakeOver();
  if (taken.ok()) return true;
  if (const auto record = replica.log()->ReadRecord(); record.ok()) {
    if (!*record || (*record)->epoch < epoch) {
      return storage::WithUnknownOutcome(
          absl::AbortedError("etcd lost the rows again after they were written"));
    }
    const bool is_mine = (*record)->owner == replica.log()->self();
    if ((*record)->epoch > epoch && (!is_mine || replica.log()->is_owner())) return true;
  }
  storage::LogWarning(absl::StrCat(
      "the rows were written to etcd, but this node could not take the log: ", taken.message()));
  return false;
}

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_
