// Derives the locks of a transaction from what it writes and what it declared to have read.
//
// Pure: the same manifest, reads and facts give the same locks, on every node and at every retry. The rules are the
// tables of docs/internals/invariants.md. The ones that hold for all of it:
//
//  * every operation and read inside a repository holds S entry(root of its id), so that it meets a deletion or move
//    (X subtree(root));
//  * `packed-refs`, `HEAD` and everything below `refs/` have no path keys: refs lock by name, from the note's ref
//    changes and never from the files that store them;
//  * whoever writes below a directory, or a group, passes it: meets its removal and a file in its place, and
//    commutes with everybody else who makes it;
//  * whoever adds objects or tips holds S of the alternates file of every repository on its chain, and announces
//    the use to each of its pools, so that a pool that is pruned watches one key however many borrowers it has.
//
// Thread-safe.
#ifndef REPOTXN_LOCKS_DERIVATION_H_
#define REPOTXN_LOCKS_DERIVATION_H_

#include <algorithm>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "locks/footprint.h"
#include "storage/id128.h"
#include "wal/operation.h"

namespace repotxn::locks {

// What a transaction declares to have read at its snapshot; present and absent alike.
struct DeclaredReads {
  struct OfRepository {
    RepositoryId id;
    std::string name;  // path, ref name or prefix
  };
  struct OfKey {
    wal::PartitionId partition = 0;
    std::string key;
  };
  struct OfKeyRange {
    wal::PartitionId partition = 0;
    std::string first;
    std::string end;  // "" is no bound
  };
  std::vector<OfRepository> files;
  std::vector<OfRepository> directories;       // listed
  std::vector<OfRepository> refs;              // every hop of a symbolic ref is one of these
  std::vector<OfRepository> ref_prefixes;      // listed
  std::vector<RepositoryId> whole_repositories;
  std::vector<OfKey> keys;
  std::vector<OfKeyRange> key_ranges;          // iterated, also when empty
  std::vector<std::string> repository_paths;   // looked up
  std::vector<std::string> groups;             // listed
  std::vector<std::string> request_ids;        // looked up
  std::vector<RepositoryId> links_to_pools;    // the members of a pool were asked for
  std::vector<std::string> parent_groups = {};  // found not to be a repository
};

// What the transaction's snapshot says of repositories that it touches.
struct RepositoryFacts {
  // Path of a repository; nothing when it has none.
  std::function<std::optional<std::string>(const RepositoryId&)> path_of;
  // Repositories that this one borrows from directly, in the order of its alternates file.
  std::function<std::vector<RepositoryId>(const RepositoryId&)> alternates_of;
  // Whether a group exists at this path. Unset: every group is treated as if it had to be created.
  std::function<bool(absl::string_view)> is_group = nullptr;
};

// Locks of `operations`, `note`, `request_id` (empty: none) and `reads`, of all
// partitions and not yet normalised.
std::vector<Lock> DeriveLocks(absl::Span<const wal::Operation> operations, const wal::Note& note,
                              const std::string& request_id, const DeclaredReads& reads,
                              const RepositoryFacts& facts);

// The same of a whole manifest.
std::vector<Lock> DeriveLocks(const wal::Manifest& manifest, const DeclaredReads& reads,
                              const RepositoryFacts& facts);

// `id` and all that it borrows from, nearest first and each once. `pools_of` gives the direct alternates of one repository,
// as a vector or a StatusOr of one, whose error ends the walk. The chain of a deleted repository has no limit on its depth.
template <typename PoolsOf>
absl::StatusOr<std::vector<RepositoryId>> WalkChain(const RepositoryId& id, const PoolsOf& pools_of) {
  std::vector<RepositoryId> chain = {id};
  for (size_t i = 0; i < chain.size(); ++i) {
    const absl::StatusOr<std::vector<RepositoryId>> pools = pools_of(chain[i]);
    if (!pools.ok()) return pools.status();
    for (const RepositoryId& pool : *pools) {
      if (!std::ranges::contains(chain, pool)) chain.push_back(pool);
    }
  }
  return chain;
}

// A name that the creation of repository `id` writes. An id that is not found has no partition, so
// its absence is declared as a read of this name. No repository path starts with "@id/".
std::string PathOfId(const RepositoryId& id);

// The same as txn::kReadOnlyMarker, which this folder cannot include.
inline constexpr absl::string_view kReadOnlySwitchPath = "repotxn-read-only";

// Declared as a file of a pool, it reads LockKey::BorrowedObjects().
inline constexpr absl::string_view kUsesByBorrowers = "objects/(borrowed)";

// The path of repository `id` if it is the pool of a fork network. No other repository is given such a path.
inline constexpr absl::string_view kNetworkPathPrefix = "@repotxn-network-";
std::string PathOfNetworkPool(const RepositoryId& id);
bool IsNetworkPool(const RepositoryId& id, absl::string_view path);

// Whether a path inside a repository has no path key because refs lock by name.
bool IsRefStorage(absl::string_view path);

}  // namespace repotxn::locks

#endif  // REPOTXN_LOCKS_DERIVATION_H_
