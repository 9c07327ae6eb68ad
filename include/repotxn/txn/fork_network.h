// Fork networks: repositories that borrow from one pool, which the store creates and removes.
//
// Members do not borrow from each other, so any of them can be forked, deleted and undeleted.
// Transaction::ForkRepository() and JoinNetwork() found a network.
//
// What members can see of each other: never a ref. Whoever can read a member can read, by id,
//   * every object that the founder could see when it founded the network;
//   * every object that the member's source could see when it was forked;
//   * every object of a sharing member, reachable or not, once that has reached the pool.
//
// The pool has an id but no usable path, is in no listing, and cannot be changed, moved, forked or
// deleted, which gives kFailedPrecondition. It goes when its last member is purged or unlinked.
//
// The functions that take a Transaction have its errors, durability and threading rules.
#ifndef REPOTXN_TXN_FORK_NETWORK_H_
#define REPOTXN_TXN_FORK_NETWORK_H_

#include <cstdint>
#include <optional>

#include "../storage/id128.h"
#include "../storage/wait_limit.h"
#include "../txn/repository_path.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::txn {

class Store;
class Transaction;

// Store::ListRepositories() lists pools only for this prefix. Their paths serve the calls of Store
// that verify, scrub or housekeep one repository.
inline constexpr absl::string_view kNetworkPoolPrefix = "@repotxn-network-";

// A member shares while it has a file with this name. Forks and imports do not copy it, and hooks
// cannot change it.
inline constexpr absl::string_view kSharingMarker = "repotxn-shares-objects";

// The pool of the network that `id` is a member of. Transaction::Members() of the pool lists the
// members. A declared read.
absl::StatusOr<std::optional<RepositoryId>> NetworkOf(Transaction& transaction,
                                                      const RepositoryId& id);

// Whether the repository gives its objects to the pool of its network. A declared read.
absl::StatusOr<bool> IsSharing(Transaction& transaction, const RepositoryId& id);
// The mark may be set before the repository is in a network. It also lets those that borrow from
// the repository advertise its tips. Clearing it takes nothing back from the pool.
absl::Status SetSharing(Transaction& transaction, const RepositoryId& id, bool is_sharing);

struct ConvertedForks {
  RepositoryId pool;
  int64_t repositories = 0;  // In the tree.
  int64_t joined = 0;        // Those of them that were not members before.
};

// Makes members of one network of the repository at `path`, the one that it descends from by forks,
// and all live descendants of that. Each joins in a durable transaction of its own, so after an
// error some may have joined, and another call continues. No object is lost or copied.
// Errors: those of Store::Run() and Transaction::JoinNetwork(). Thread-safe.
absl::StatusOr<ConvertedForks> ConvertForksToNetwork(
    Store& store, const RepositoryPath& path, const storage::CancellationToken& cancellation = {});

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORK_NETWORK_H_
