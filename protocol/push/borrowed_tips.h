// What a repository borrows, as `.have` lines tell it to a client that pushes.
//
// A push to a fork negotiates against the pool too: a client that knows these ids sends nothing that
// they reach. Only ids are told, no names.
//
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_BORROWED_TIPS_H_
#define REPOTXN_PROTOCOL_BORROWED_TIPS_H_

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "storage/object_id.h"
#include "txn/transaction.h"

namespace repotxn::protocol {

// Most ids told; branches go before other refs, near repositories before far ones.
inline constexpr size_t kBorrowedTipsMax = 2000;

// Remembers which members of each fork network share, so that a push need not open thousands of forks. Each call checks those
// again, and a few of the others in turn. Thread-safe.
class SharingMembers {
 public:
  absl::StatusOr<std::set<RepositoryId>> Of(txn::Transaction& transaction, const RepositoryId& pool) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Network {
    std::set<RepositoryId> sharing;
    size_t checked = 0;
  };

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<RepositoryId, Network> networks_ ABSL_GUARDED_BY(mutex_);
};

// Values of the refs of the sharing repositories on the alternates chain of `id`, each once, without those in
// `known` and those that the owner of the ref hides from pushes or fetches, or that the patterns `hidden` do. At most `tips_max`.
// The pool of a network has no refs. Those of its sharing members stand in, as far as the pool has their history.
absl::StatusOr<std::vector<ObjectId>> BorrowedTips(txn::Transaction& transaction,
                                                   const RepositoryId& id, SharingMembers& sharing,
                                                   absl::flat_hash_set<ObjectId> known,
                                                   absl::Span<const std::string> hidden,
                                                   size_t tips_max = kBorrowedTipsMax);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_BORROWED_TIPS_H_
