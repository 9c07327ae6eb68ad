#include "storage/os/host_paths.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <climits>
#include <cstdlib>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"

namespace repotxn::storage {
namespace {

bool IsExecutableFile(const std::string& path) {
  struct stat info = {};
  return stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode) && access(path.c_str(), X_OK) == 0;
}

}  // namespace

std::string ProcessSearchPath() {
  const char* const variable = secure_getenv("PATH");
  std::vector<absl::string_view> entries = absl::StrSplit(variable != nullptr ? variable : "", ':');
  // Children run inside repositories, where a relative entry would find a repository's files.
  std::erase_if(entries, [](absl::string_view entry) { return !absl::StartsWith(entry, "/"); });
  return absl::StrJoin(entries, ":");
}

std::vector<std::string> ProcessEnvironment() {
  std::vector<std::string> all;
  for (char** entry = environ; *entry != nullptr; ++entry) all.emplace_back(*entry);
  return all;
}

std::optional<std::string> FindExecutable(const std::string& name, absl::string_view search_path) {
  if (!absl::StrContains(name, '/')) {
    for (absl::string_view directory : absl::StrSplit(search_path, ':', absl::SkipEmpty())) {
      std::string path = absl::StrCat(directory, "/", name);
      if (IsExecutableFile(path)) return path;
    }
    return std::nullopt;
  }
  if (!IsExecutableFile(name)) return std::nullopt;
  const absl::StatusOr<std::string> path = AbsoluteHostPath(name);
  return path.ok() ? std::optional(*path) : std::nullopt;
}

absl::StatusOr<std::string> AbsoluteHostPath(const std::string& path) {
  if (absl::StartsWith(path, "/")) return path;
  std::string directory(PATH_MAX, '\0');
  if (getcwd(directory.data(), directory.size()) == nullptr) {
    return absl::UnavailableError("the current directory cannot be read");
  }
  return absl::StrCat(directory.substr(0, directory.find('\0')), "/", path);
}

bool HostPathExists(const std::string& path) {
  struct stat info = {};
  return lstat(path.c_str(), &info) == 0;
}

bool IsSameHostFile(const std::string& a, const std::string& b) {
  struct stat first = {};
  struct stat second = {};
  return stat(a.c_str(), &first) == 0 && stat(b.c_str(), &second) == 0 &&
         first.st_dev == second.st_dev && first.st_ino == second.st_ino;
}

std::optional<std::string> HomeDirectoryOf(const std::string& user) {
  const char* const home = user.empty() ? secure_getenv("HOME") : nullptr;
  if (home != nullptr && *home == '/') return home;
  struct passwd entry = {};
  struct passwd* found = nullptr;
  std::string buffer(16 << 10, '\0');
  const int error = user.empty()
                        ? getpwuid_r(geteuid(), &entry, buffer.data(), buffer.size(), &found)
                        : getpwnam_r(user.c_str(), &entry, buffer.data(), buffer.size(), &found);
  if (error != 0 || found == nullptr || *found->pw_dir == '\0') return std::nullopt;
  return found->pw_dir;
}

}  // namespace repotxn::storage
