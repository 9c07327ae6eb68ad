// Finds the objects that must stay because the ref history names them. Thread-safe.
#ifndef REPOTXN_TXN_HISTORY_HISTORY_ROOTS_H_
#define REPOTXN_TXN_HISTORY_HISTORY_ROOTS_H_

#include <set>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "storage/id128.h"
#include "storage/object_id.h"
#include "txn/history/history_table.h"

namespace repotxn::txn {

// The old and new values of the changes in `repositories` at or after `since`, sorted and without
// duplicates. Some of the objects may no longer exist. Entries up to `after` are left out.
absl::StatusOr<std::vector<ObjectId>> HistoryRoots(const HistoryTable& table,
                                                   const std::set<RepositoryId>& repositories,
                                                   absl::Time since,
                                                   wal::Lsn after = wal::Lsn::Zero());

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_HISTORY_HISTORY_ROOTS_H_
