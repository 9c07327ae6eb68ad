// Derives the catalogue rows that the retained log lacks from the directories and symlinks. Private
// to txn/. Changes nothing on disk; errors are those of the file system.
#ifndef REPOTXN_TXN_REBUILD_ROWS_H_
#define REPOTXN_TXN_REBUILD_ROWS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/repair/retained_log.h"
#include "storage/file_system.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn {

// The logged row of a repository, or else a row with only the object format of its directory.
// `config`, if not null, is used in place of that file, which a crash may have torn.
absl::StatusOr<RepositoryRow> InferRepositoryRow(storage::FileSystem& fs, const LoggedRows& rows,
                                                 const RepositoryId& id,
                                                 const std::string* config = nullptr);

// Gives every repository directory a row in `log`, with its path, groups, links and partition.
// Where the log and a symlink disagree, the log wins. The directories must be at the log's end.
// One without a name is deleted until it is named. kFailedPrecondition: a live one borrows from it.
absl::Status CompleteRowsFromDisk(storage::FileSystem* fs, RetainedLog* log,
                                  std::vector<std::string>* notes);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REBUILD_ROWS_H_
