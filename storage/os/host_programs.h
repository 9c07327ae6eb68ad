// Looks at programs and processes outside the store. Thread-safe.
#ifndef REPOTXN_STORAGE_HOST_PROGRAMS_H_
#define REPOTXN_STORAGE_HOST_PROGRAMS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace repotxn::storage {

enum class ProgramState : uint8_t { kAbsent, kExecutable, kNotExecutable, kDanglingLink };

// kExecutable if `path` leads to a file with an execute bit, whether or not this process may run
// it. A directory counts as absent. An error if the state cannot be told.
absl::StatusOr<ProgramState> LookUpProgram(const std::string& path);

// OK if `path` leads to a directory in which this process can look up names.
absl::Status CheckSearchableDirectory(const std::string& path);

struct RunningProcess {
  int group = 0;
  std::string working_directory;  // Empty if it belongs to another user.
};

// The processes that have not ended, from /proc. Empty if /proc is not mounted.
std::vector<RunningProcess> ListRunningProcesses();

// `path` without symbolic links, as in RunningProcess; unchanged if it cannot be resolved.
std::string ResolvedPath(const std::string& path);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_HOST_PROGRAMS_H_
