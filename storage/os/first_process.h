// Does the duty of process 1, which inherits every orphan of its pid namespace. It is for a
// program's main(); the library never calls it.
#ifndef REPOTXN_STORAGE_OS_FIRST_PROCESS_H_
#define REPOTXN_STORAGE_OS_FIRST_PROCESS_H_

#include <csignal>

#include "absl/status/status.h"

namespace repotxn::storage {

// Does nothing in any other process. Process 1 forks, and only the child returns. The parent reaps
// orphans, passes `signals` on, and exits as the child does, or with 128 plus the signal that
// killed it.
//
// Call it before any thread exists, with `signals` blocked. Errors: those of fork().
absl::Status LeaveReaperIfFirstProcess(sigset_t signals);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OS_FIRST_PROCESS_H_
