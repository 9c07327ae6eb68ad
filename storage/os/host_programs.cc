#include "storage/os/host_programs.h"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <climits>
#include <cstdlib>
#include <memory>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "storage/base/errno_status.h"

namespace repotxn::storage {

absl::StatusOr<ProgramState> LookUpProgram(const std::string& path) {
  struct stat info = {};
  const bool has_name = lstat(path.c_str(), &info) == 0;
  if (!has_name || (S_ISLNK(info.st_mode) && stat(path.c_str(), &info) != 0)) {
    if (errno != ENOENT && errno != ENOTDIR) return ErrnoStatus(errno, "look up program");
    return has_name ? ProgramState::kDanglingLink : ProgramState::kAbsent;
  }
  if (S_ISDIR(info.st_mode)) return ProgramState::kAbsent;
  return (info.st_mode & 0111) != 0 ? ProgramState::kExecutable : ProgramState::kNotExecutable;
}

absl::Status CheckSearchableDirectory(const std::string& path) {
  const std::string inside = absl::StrCat(path, "/.");
  if (access(inside.c_str(), X_OK) != 0) return ErrnoStatus(errno, "open directory");
  return absl::OkStatus();
}

std::vector<RunningProcess> ListRunningProcesses() {
  std::vector<RunningProcess> processes;
  const std::unique_ptr<DIR, int (*)(DIR*)> directory(opendir("/proc"), closedir);
  if (directory == nullptr) return processes;
  std::array<char, PATH_MAX> target;
  // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream.
  while (const dirent* entry = readdir(directory.get())) {
    int pid = 0;
    if (!absl::SimpleAtoi(entry->d_name, &pid)) continue;
    const std::string link = absl::StrCat("/proc/", pid, "/cwd");
    const ssize_t size = readlink(link.c_str(), target.data(), target.size());
    // A zombie has no working directory.
    if (size < 0 && errno != EACCES) continue;
    processes.push_back(
        {getpgid(pid), std::string(target.data(), size < 0 ? 0 : static_cast<size_t>(size))});
  }
  return processes;
}

std::string ResolvedPath(const std::string& path) {
  std::array<char, PATH_MAX> resolved;
  return realpath(path.c_str(), resolved.data()) != nullptr ? resolved.data() : path;
}

}  // namespace repotxn::storage
