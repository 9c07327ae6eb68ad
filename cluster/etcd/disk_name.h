// Which name of the store's replicas belongs to the disk at hand (wal/node_name.h): kept in the file NODE of the store's root.
//
// A disk without the file is new. As long as the store is not founded, nobody has acknowledged anything, and it takes the name that
// the operator gave its node; later that is the name of a disk that is lost, or never was, and it gets a number of its own. Whether it
// is founded is decided by a proposal, as everything.
//
// If the node dies before the file is durable, the next start draws another name: nobody has heard of the first. So does one that
// finds the file damaged.
#ifndef REPOTXN_CLUSTER_DISK_NAME_H_
#define REPOTXN_CLUSTER_DISK_NAME_H_

#include <string>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "storage/random.h"
#include "wal/node_name.h"
#include "wal/replicated/replica_rows.h"
#include "wal/sequencer.h"

namespace repotxn::cluster {

// `node`: its name as the operator gave it. Reads the file, or writes it, synced.
//
// Errors: kFailedPrecondition the directory is that of another node; kUnavailable it is new, and the sequencer cannot be reached;
// those of the disk.
absl::StatusOr<wal::NodeName> NameOfDisk(storage::FileSystem* file_system, wal::Sequencer* sequencer,
                                         const wal::ReplicaKeys& keys, const wal::NodeName& node, storage::Random* random);

// Whether the disk `name` takes the place of a member's lost one, and has not been open yet. Call it before the disk announces
// itself. If the sequencer cannot tell, the answer is yes for a disk with a number.
bool ReplacesLostDisk(storage::FileSystem* file_system, wal::Sequencer* sequencer, const wal::ReplicaKeys& keys,
                      const wal::NodeName& name);

// Saves a second copy of the name, meta/NODE, from which NameOfDisk() restores a damaged NODE. Call it when the store is open.
// Not synced: without the copy the disk only gets a new name.
absl::Status SaveDiskName(storage::FileSystem* file_system, const wal::NodeName& name);

// kFailedPrecondition if the root may hold another store than `store`. Such a directory must neither be marked as a node's nor
// be replaced by a copy. Changes nothing.
absl::Status CheckDiskIsOfStore(storage::FileSystem* file_system, const StoreId& store);

// Call before NameOfDisk(). A new directory records `prefix`, synced. For a node's directory, returns kFailedPrecondition if it
// has recorded another one: there etcd would look empty, and the node could found a second cluster.
absl::Status BindDiskToEtcdPrefix(storage::FileSystem* file_system, const std::string& prefix);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_DISK_NAME_H_
