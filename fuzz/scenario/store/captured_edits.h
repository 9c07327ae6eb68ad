// The steps that open a write snapshot, change one thing in it as a host's program would, and
// capture it.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_CAPTURED_EDITS_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_CAPTURED_EDITS_H_

#include <string>

#include "fuzz/scenario/history.h"
#include "storage/file_system.h"
#include "txn/transaction.h"

namespace repotxn::scenario {

// Returns "ok unchanged" if the change cannot be made in the directory, or would be none.
absl::StatusOr<std::string> CaptureEdit(storage::FileSystem& fs, txn::Transaction& txn,
                                        const RepositoryId& id, const Call& call);

// Performs `stray-edit`, which changes a copy of the repository and does not ask to stage that.
absl::StatusOr<std::string> MakeStrayEdit(storage::FileSystem& fs, txn::Transaction& txn,
                                          const RepositoryId& id, const std::string& how);

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_CAPTURED_EDITS_H_
