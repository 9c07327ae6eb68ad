// Decides how long unreachable objects are kept. Private to txn/. Not thread-safe.
//
// An object's grace period starts at the first repack that finds it unreachable, which records
// that time in the cruft pack. An object that is within its grace period keeps all that it names,
// in the repository and in its pools.
#ifndef REPOTXN_TXN_GRACE_PERIOD_H_
#define REPOTXN_TXN_GRACE_PERIOD_H_

#include <set>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "txn/staging/active_transaction.h"

namespace repotxn::txn {

// A ref may be set to a cruft object and moved away again with no repack in between, which leaves
// the recorded time too early. Stages an ordinary pack with such objects among the dropped tips, so
// that their grace period starts again on every node. Does nothing if the store has no grace
// period. Damaged tips are logged and skipped, so that their refs can be repaired. After any other
// failure the transaction must not commit.
absl::Status RenewDroppedTips(ActiveTransaction& txn);

// The longest grace period that the configuration of one of `ids` asks for. Declares its reads.
absl::StatusOr<absl::Duration> LongestConfiguredGrace(ActiveTransaction& txn,
                                                      const std::set<RepositoryId>& ids);
// The same for one repository at a snapshot in use, without declaring a read.
absl::StatusOr<absl::Duration> ConfiguredGraceAt(RepositoryState& repository, wal::Lsn at);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_GRACE_PERIOD_H_
