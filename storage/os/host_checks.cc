#include "storage/os/host_checks.h"

#include <pwd.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <cstring>

#include "absl/strings/str_cat.h"

namespace repotxn::storage {

absl::Status CheckNotRootBeside(const std::string& path) {
  struct stat info = {};
  if (geteuid() != 0 || stat(path.c_str(), &info) != 0 || info.st_uid == 0) return absl::OkStatus();
  return absl::PermissionDeniedError(
      absl::StrCat("the store belongs to user id ", info.st_uid,
                   ", who could not write to files created by root: run as that user, or change "
                   "the owner of the whole store"));
}

bool UserExists(const std::string& name) {
  struct passwd entry = {};
  struct passwd* found = nullptr;
  std::string buffer(16 << 10, '\0');
  return getpwnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found) == 0 &&
         found != nullptr;
}

bool SyncfsReportsErrors() {
  struct utsname system = {};
  return uname(&system) == 0 && strverscmp(system.release, "5.8") >= 0;
}

void DenyWorldWritableFiles() { umask(umask(0) | S_IWOTH); }

}  // namespace repotxn::storage
