// Requirements that a store has of its process and kernel. Thread-safe unless noted.
#ifndef REPOTXN_STORAGE_HOST_CHECKS_H_
#define REPOTXN_STORAGE_HOST_CHECKS_H_

#include <string>

#include "absl/status/status.h"

namespace repotxn::storage {

// kPermissionDenied if this process runs as root and the file at `path` belongs to another user,
// who could not change the files that root would create. A missing file is OK.
absl::Status CheckNotRootBeside(const std::string& path);

bool UserExists(const std::string& name);

// Whether syncfs reports write-back errors, which it does from Linux 5.8.
bool SyncfsReportsErrors();

// Keeps child processes from creating world-writable files. Call before starting any thread.
void DenyWorldWritableFiles();

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_HOST_CHECKS_H_
