// The hard links that a large member of a fork network has to the packs of its pool. Private to
// txn/.
//
// A bitmap must cover a whole history within one directory. A member that does not share has its
// history in two, so housekeeping links the pool's packs into the member's. Nothing moves the other
// way. A link is an ordinary pack of the member whose name the pool has too, and needs no record.
// Once the pool has replaced it, the member's next repack gives up its objects as borrowed ones.
//
// The calls concern only jobs with PackJob::Terms::linked_pool. Not thread-safe.
#ifndef REPOTXN_TXN_CALLS_POOL_LINKS_H_
#define REPOTXN_TXN_CALLS_POOL_LINKS_H_

#include <string>
#include <vector>

#include "txn/staging/staged_changes.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

// Removes the links from `packs`, which are those of `member`. The job then loses to any
// transaction that removes one on either side, so it may take their objects for borrowed ones.
absl::Status LeaveOutPoolLinks(CommittedState& committed, StagedChanges* changes,
                               const RepositoryId& member, std::vector<std::string>* packs);

// Whether `packs` of `member` hold every object that it borrows at the snapshot.
absl::StatusOr<bool> HoldWholePool(CommittedState& committed, const StagedChanges& changes,
                                   const RepositoryState& member,
                                   const std::vector<std::string>& packs);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_CALLS_POOL_LINKS_H_
