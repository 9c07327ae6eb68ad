// The last step of a restore, and of accepting a loss. Thread-safe.
#ifndef REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_
#define REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "services/replica.h"

namespace repotxn::txn {

// Replica::TakeOver(), but losing to another node is no error. Once the rows are back, any node may
// claim the log, and a second restore would find nothing to do. `epoch` is that of the new rows.
inline absl::Status TakeRestoredLog(Replica& replica, uint64_t epoch) {
  const absl::Status taken = replica.TakeOver();
  if (taken.ok()) return absl::OkStatus();
  // The code does not tell: the members also refuse a claim that a later one has overtaken.
  const auto record = replica.log()->ReadRecord();
  if (record.ok() && *record && (*record)->epoch > epoch &&
      ((*record)->owner != replica.log()->self() || replica.log()->is_owner())) {
    return absl::OkStatus();
  }
  return {taken.code(), absl::StrCat("the rows were written to etcd, but this node could not take "
                                     "the log, so check the cluster's status: ",
                                     taken.message())};
}

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_TAKE_RESTORED_LOG_H_
