// The addresses of the members as a node last knew them, in the JSON file meta/ADDRESSES.
//
// etcd has only the addresses of nodes that are announced there. `cluster restore` must reach every
// member when etcd has lost those, including one that was added after the cluster file was written.
//
// Thread-safe, but two calls must not write to one store at once.
#ifndef REPOTXN_CLUSTER_NODE_ADDRESS_BOOK_H_
#define REPOTXN_CLUSTER_NODE_ADDRESS_BOOK_H_

#include <map>

#include "absl/status/status.h"
#include "cluster/node_options.h"
#include "storage/file_system.h"
#include "wal/node_name.h"

namespace repotxn::cluster {

using AddressBook = std::map<wal::NodeName, NodeAddresses>;  // By the name without a disk.

// A file that is missing or damaged reads as empty, because the addresses are learned again.
AddressBook ReadAddressBook(storage::FileSystem& fs);

// Replaces the file durably. The store must be open. Errors are those of the file system.
absl::Status WriteAddressBook(storage::FileSystem& fs, const AddressBook& book);

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_ADDRESS_BOOK_H_
