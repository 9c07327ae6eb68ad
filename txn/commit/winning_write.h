// Finds the write to which a lock has lost.
//
// The conflict check compares hashes, so it knows only the newest entry that has touched a key or
// its directory. This reads the names in the history afterwards. It decides no conflict.
#ifndef REPOTXN_TXN_COMMIT_WINNING_WRITE_H_
#define REPOTXN_TXN_COMMIT_WINNING_WRITE_H_

#include <optional>
#include <vector>

#include "locks/check_result.h"
#include "locks/lock_key.h"
#include "locks/verdict.h"
#include "txn/commit/partition.h"

namespace repotxn::txn {

struct WinningWrite {
  wal::Lsn lsn;
  locks::LockKey key;
  locks::Effect effect = locks::Effect::kNone;

  // Whether it is a lock that only widening makes. One on a whole repository may also be a move's.
  bool may_be_widened() const;
};

// Returns the write, up to the entry that `lost` names, that conflicts with `key` by the rule of
// `lost`. Returns nothing if the history has none. Thread-safe. It holds the partition's mutex for
// a bounded time at once, so commits go on during a long search.
std::optional<WinningWrite> FindWinningWrite(Partition& partition, const locks::LockKey& key,
                                             const locks::CheckResult& lost);

// The same for a key that is known to have changed, so that a lock around it proves nothing.
// Returns the newest write of the key itself, if any. Unless that has removed the key, it is
// followed by one lock around the key for each later entry that has any.
std::vector<WinningWrite> FindPossibleWrites(Partition& partition, const locks::LockKey& key,
                                             const locks::CheckResult& lost);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_WINNING_WRITE_H_
