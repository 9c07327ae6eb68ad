// Checks of a closed store's own files: what a clean close must have left behind, and nothing else.
//
// Read-only. The caller holds the store's LOCK.
#ifndef REPOTXN_TXN_VERIFY_LAYOUT_CHECK_H_
#define REPOTXN_TXN_VERIFY_LAYOUT_CHECK_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "services/verify/findings.h"
#include "storage/file_system.h"

namespace repotxn::txn::verify {

// Whether the store was closed cleanly. Without that its repositories lag behind the log, and
// comparing anything else would report as wrong what the next open puts right.
absl::StatusOr<bool> WasClosedCleanly(storage::FileSystem& fs);

// staging/ and snapshots/ are empty; lost-found/ holds nothing that nobody has looked at; the root
// holds no stranger. The first two are in use, and not checked, while the store is open.
absl::Status CheckLayout(storage::FileSystem& fs, Findings& findings, bool is_open = false);

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_LAYOUT_CHECK_H_
