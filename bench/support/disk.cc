#include "bench/support/disk.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <fstream>

#include "absl/strings/str_cat.h"

namespace repotxn::bench {
namespace {

// Opens, does, and closes whatever came of it.
template <typename Action>
bool WithFile(const std::string& path, int flags, Action action) {
  const int fd = open(path.c_str(), flags | O_CLOEXEC, 0644);
  if (fd < 0) return false;
  const bool is_done = action(fd);
  return close(fd) == 0 && is_done;
}

}  // namespace

absl::Status ReplaceFile(const std::string& directory, const std::string& name,
                         const std::string& content, bool sync) {
  const std::string target = directory + "/" + name;
  const std::string temporary = target + ".new";
  const bool is_written = WithFile(temporary, O_WRONLY | O_CREAT | O_TRUNC, [&](int fd) {
    return write(fd, content.data(), content.size()) == static_cast<ssize_t>(content.size()) &&
           (!sync || fsync(fd) == 0);
  });
  if (!is_written || rename(temporary.c_str(), target.c_str()) != 0 ||
      (sync &&
       !WithFile(directory, O_RDONLY | O_DIRECTORY, [](int fd) { return fsync(fd) == 0; }))) {
    return absl::UnavailableError("cannot replace " + target);
  }
  return absl::OkStatus();
}

absl::Status SyncFileSystem(const std::string& directory) {
  const bool is_synced =
      WithFile(directory, O_RDONLY | O_DIRECTORY, [](int fd) { return syncfs(fd) == 0; });
  return is_synced ? absl::OkStatus() : absl::UnavailableError("cannot sync " + directory);
}

std::optional<int64_t> DeviceFlushes(const std::string& directory) {
  struct stat status = {};
  if (stat(directory.c_str(), &status) != 0) return std::nullopt;
  std::string device = absl::StrCat("/sys/dev/block/", major(status.st_dev), ":", minor(status.st_dev));
  // Linux counts flushes only for whole disks.
  if (std::filesystem::exists(device + "/partition")) device += "/..";
  constexpr int kFlushesField = 16;
  std::ifstream fields(device + "/stat");
  int64_t value = 0;
  for (int field = 1; field <= kFlushesField; ++field) fields >> value;
  return fields ? std::optional(value) : std::nullopt;
}

}  // namespace repotxn::bench
