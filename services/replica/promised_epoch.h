// Stores the newest epoch that a node has promised, as the name of an empty file:
// meta/EPOCH-<decimal number>. A rename is atomic and needs no data block, so a node with a full
// disk can still promise. Releases that make no promises ignore the file.
//
// One call at a time for each store. Errors are those of the file system.
#ifndef REPOTXN_SERVICES_REPLICA_PROMISED_EPOCH_H_
#define REPOTXN_SERVICES_REPLICA_PROMISED_EPOCH_H_

#include <cstdint>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/file_system.h"

namespace repotxn::txn {

// Returns 0 if the node has promised none.
absl::StatusOr<uint64_t> ReadPromisedEpoch(storage::FileSystem& fs);
// Durable when it returns. After an error the disk has the old or the new epoch.
absl::Status SavePromisedEpoch(storage::FileSystem& fs, uint64_t epoch);
// Runs `replace`, which puts a copy of another node's meta/ in place. The promise waits in the root
// meanwhile, where the next attempt finds it after a crash.
absl::Status KeepPromiseWhile(storage::FileSystem& fs, absl::FunctionRef<absl::Status()> replace);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_PROMISED_EPOCH_H_
