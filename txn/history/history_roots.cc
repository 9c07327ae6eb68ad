#include "txn/history/history_roots.h"

#include <algorithm>
#include <set>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

absl::StatusOr<std::vector<ObjectId>> HistoryRoots(const HistoryTable& table,
                                                   const std::set<RepositoryId>& repositories,
                                                   absl::Time since, wal::Lsn after) {
  if (since == absl::InfiniteFuture()) return std::vector<ObjectId>();
  absl::flat_hash_set<ObjectId> roots;
  // No time ends it: after a clock was set back, an older record can have a later time.
  const auto collect = [&](const HistoryRecord& record) -> absl::StatusOr<bool> {
    if (record.lsn <= after) return false;
    if (record.time < since) return true;
    REPOTXN_ASSIGN_OR_RETURN(const auto changes, DecodeHistoryChanges(record));
    for (const HistoryChange& change : changes) {
      for (const HistoryValue& value : {change.old_value, change.new_value}) {
        if (value.kind != wal::LoggedRefValue::Kind::kObject) continue;
        const absl::StatusOr<ObjectId> oid = ObjectId::FromBytes(value.bytes);
        if (!oid.ok()) return absl::DataLossError("the ref history has a malformed object id");
        roots.insert(*oid);
      }
    }
    return true;
  };
  for (const RepositoryId& id : repositories) REPOTXN_RETURN_IF_ERROR(table.Visit(id, {}, collect));
  std::vector<ObjectId> sorted(roots.begin(), roots.end());
  std::sort(sorted.begin(), sorted.end());
  return sorted;
}

}  // namespace repotxn::txn
