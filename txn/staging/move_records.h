// Records which repository has moved away from a path, until another one takes that path.
//
// A record is a reserved key of the store (wal/format/reserved_keys.h) whose value is the id of the
// repository. It changes only in an entry that also changes its path, so the lock of the path
// covers it. Thread-safe.
#ifndef REPOTXN_TXN_STAGING_MOVE_RECORDS_H_
#define REPOTXN_TXN_STAGING_MOVE_RECORDS_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/id128.h"
#include "wal/lsn.h"
#include "wal/operation.h"

namespace repotxn::txn {

class CommittedState;

// Errors: those of the metadata store, and kDataLoss for a malformed record.
absl::StatusOr<std::optional<RepositoryId>> ReadMoveRecord(CommittedState& committed,
                                                           absl::string_view path, wal::Lsn at);

// Appends the changes of records that follow from `operations`. Of the paths that they take,
// `recorded` must hold each that has a record.
void AppendMoveRecords(const std::set<std::string>& recorded,
                       std::vector<wal::Operation>* operations);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STAGING_MOVE_RECORDS_H_
