// The last step of a restore, and of accepting a loss. Thread-safe.
#ifndef REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_
#define REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_

#include "absl/status/status.h"
#include "services/replica.h"

namespace repotxn::txn {

// Replica::TakeOver(), but losing to another node is no error. Once the rows are back, any node may
// claim the log, and a second restore would find nothing to do.
inline absl::Status TakeRestoredLog(Replica& replica) {
  absl::Status taken = replica.TakeOver();
  if (taken.ok() || absl::IsAborted(taken)) return absl::OkStatus();
  // The members also refuse a claim that a later one has overtaken.
  const auto record = replica.log()->ReadRecord();
  if (record.ok() && *record && (*record)->owner != replica.log()->self()) return absl::OkStatus();
  return taken;
}

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_
