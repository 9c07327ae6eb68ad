// Stages the links and packs of fork networks (txn/fork_network.h). Private to txn/.
//
// Invariant: a pool has all that its objects refer to, and a member has, with the pool, all that
// its objects refer to. So objects are only ever handed on with all that they reach. A conversion
// therefore hard-links a pack only if the fork reaches all its objects, and copies from the others.
//
// The pool's read-only marker repeats its path, from which `rebuild-catalogue` recognizes it.
//
// One object serves one call of a transaction, which must outlive it. Unless Keep() is called, the
// destructor takes back all that it has staged. Not thread-safe.
#ifndef REPOTXN_TXN_FORKS_NETWORK_STAGING_H_
#define REPOTXN_TXN_FORKS_NETWORK_STAGING_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/forks/linked_objects.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// Whether the repository is the pool of a network, as the transaction sees it. Declares no read:
// that never changes.
absl::StatusOr<bool> IsPoolOfNetwork(const ActiveTransaction& txn, const RepositoryId& id);
// kFailedPrecondition if it is one.
absl::Status CheckIsNotNetworkPool(const ActiveTransaction& txn, const RepositoryId& id);

// Stages the removal of `packs` from `member`, with their records and the indexes that name them.
absl::Status LeavePacksToPool(ActiveTransaction& txn, const std::vector<std::string>& packs,
                              StagedRepository* member);

class NetworkStaging {
 public:
  explicit NetworkStaging(ActiveTransaction& txn) : txn_(txn) {}
  ~NetworkStaging();
  NetworkStaging(const NetworkStaging&) = delete;
  NetworkStaging& operator=(const NetworkStaging&) = delete;

  // The pool that `id` borrows from directly. A declared read.
  absl::StatusOr<std::optional<RepositoryId>> PoolOf(const RepositoryId& id);
  // See Transaction::JoinNetwork(). The snapshot may advance.
  absl::StatusOr<RepositoryId> Join(const RepositoryId& id);
  // Lets `fork`, once it is linked to `pool`, see all committed objects of `source`.
  absl::Status HandOn(const RepositoryId& source, const RepositoryId& pool,
                      const RepositoryId& fork);
  // See Transaction::SharePacks(). The snapshot may advance.
  absl::StatusOr<int64_t> Share(const RepositoryId& id);
  // Founding a network adds a link to every chain, and cannot relink a deleted fork. This shortens
  // the chain of `source` if that left no room for such a fork. The snapshot may advance.
  absl::Status MakeRoomBelow(const RepositoryId& source);

  void Keep();

 private:
  // What the calls change of a staged repository.
  struct Saved {
    std::optional<std::vector<RepositoryId>> alternates;
    std::shared_ptr<StagedObjects> pooled_packs;
    std::vector<wal::Operation> operations;
    size_t packs = 0, more_objects = 0, needed_objects = 0;
    bool has_unproved_links = false, joins_network = false;
  };

  absl::StatusOr<StagedRepository*> Change(const RepositoryId& id);
  absl::StatusOr<std::optional<RepositoryId>> FindPool(const std::vector<RepositoryId>& ids);
  absl::StatusOr<std::vector<RepositoryId>> CommittedChain(const RepositoryId& id);
  absl::Status Link(const RepositoryId& user, const LinkedObjects& request, StagedRepository* to);
  // Link() for alternates that `user` loses. Their packs may hold what they got after it was
  // forked, so `to` gets only what `users` reach.
  absl::Status LinkUsed(const RepositoryId& user, const std::set<RepositoryId>& users,
                        LinkedObjects request, StagedRepository* to);
  absl::StatusOr<RepositoryId> Found(const RepositoryId& founder);
  // Declares that `id` and its borrowers may use no more of its alternates than at the snapshot.
  absl::Status FreezeUses(const RepositoryId& id);
  // Makes `target` the only alternate of `member`, and gives it what it uses of the others.
  absl::Status Relink(const RepositoryId& member, const RepositoryId& target);
  absl::Status ReplaceLinks(StagedRepository* member, const RepositoryId& target);
  // Links those borrowers of `root` to it directly whose chains could not take one more link.
  absl::Status ShortenChainsTo(const RepositoryId& root);
  absl::StatusOr<bool> IsShallow(const RepositoryId& id);
  absl::StatusOr<bool> FeedsPool(const RepositoryId& member, const RepositoryId& pool);
  // All packs of the snapshot, or none if any of them has to stay.
  absl::StatusOr<std::vector<std::string>> MovablePacks(const StagedRepository& member);

  ActiveTransaction& txn_;
  std::map<RepositoryId, Saved> saved_;
  std::optional<RepositoryId> founded_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORKS_NETWORK_STAGING_H_
