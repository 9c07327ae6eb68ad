// Keeps the directory of a cluster node from being written outside its cluster: private to txn/.
//
// A commit made there would take an LSN that the cluster gives to another entry. The file NODE
// marks such a directory. Thread-safe.
#ifndef REPOTXN_TXN_NODE_DIRECTORY_H_
#define REPOTXN_TXN_NODE_DIRECTORY_H_

#include "absl/status/status.h"
#include "storage/file_system.h"
#include "wal/node_name.h"

namespace repotxn::txn {

// kFailedPrecondition if the root belongs to a cluster node. Other errors are those of `fs`.
absl::Status CheckNotNodeDirectory(storage::FileSystem& fs);

// Writes NODE, synced, unless it exists.
absl::Status MarkNodeDirectory(storage::FileSystem& fs, const wal::NodeName& self);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_NODE_DIRECTORY_H_
