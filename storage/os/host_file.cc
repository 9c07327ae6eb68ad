#include "storage/os/host_file.h"

#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <fstream>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "storage/base/clean_text.h"

namespace repotxn::storage {

absl::StatusOr<std::string> ReadHostFile(const std::string& path, size_t bytes_max) {
  std::ifstream file(path, std::ios::binary);
  std::string content;
  for (std::array<char, 8192> part; file && content.size() <= bytes_max;) {
    content.append(part.data(), static_cast<size_t>(file.read(part.data(), part.size()).gcount()));
  }
  if (!file.is_open() || file.bad()) {
    const std::string cause = std::generic_category().message(errno);
    return absl::NotFoundError(CleanLine(absl::StrCat("cannot read ", path, ": ", cause)));
  }
  if (content.size() <= bytes_max) return content;
  return absl::InvalidArgumentError(
      CleanLine(absl::StrCat(path, " is too large: expected at most ", bytes_max, " bytes")));
}

std::optional<HostFileStamp> StampOfHostFile(const std::string& path) {
  struct stat info = {};
  if (::stat(path.c_str(), &info) != 0) return std::nullopt;
  return HostFileStamp{info.st_dev, info.st_ino, absl::TimeFromTimespec(info.st_ctim)};
}

}  // namespace repotxn::storage
