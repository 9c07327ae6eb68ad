#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include <boost/filesystem/operations.hpp>

#include "storage/posix_file_system.h"

namespace repotxn::storage {
namespace {

// Not 0777: a permissive umask would let anyone replace the files of the store.
constexpr mode_t kRootDirectoryMode = 0775;

// Every directory that is made gets `mode`.
absl::Status MakeHostDirectories(absl::string_view root, mode_t mode) {
  boost::filesystem::path path;
  for (const boost::filesystem::path& component : boost::filesystem::path(std::string(root.data(), root.size()))) {
    path /= component;
    if (mkdir(path.c_str(), mode) == 0) continue;
    const int error = errno;
    boost::system::error_code ignored;
    if (!boost::filesystem::is_directory(path, ignored)) {
      return absl::ErrnoToStatus(error, "cannot create the store's root directory");
    }
  }
  return absl::OkStatus();
}

// The bits for group and others that let in nobody whom `model` or an ancestor keeps out.
mode_t ModeNoWiderThan(absl::string_view model) {
  boost::system::error_code error;
  boost::filesystem::path real = boost::filesystem::system_complete(std::string(model), error);
  if (!error) real = boost::filesystem::weakly_canonical(real, error);
  if (error) return S_IRWXU;
  mode_t mode = kRootDirectoryMode;
  for (boost::filesystem::path at = real; at.has_relative_path(); at = at.parent_path()) {
    struct stat info = {};
    if (stat(at.c_str(), &info) != 0) continue;
    // The members of this process's group are others to a directory of another group.
    const mode_t others = info.st_mode & S_IRWXO;
    const mode_t group = info.st_gid == getegid() ? info.st_mode & S_IRWXG : others << 3;
    if (at == real) mode &= S_IRWXU | group | others;
    if ((group & S_IXGRP) == 0) mode &= S_IRWXU | S_IRWXO;
    if ((others & S_IXOTH) == 0) mode &= S_IRWXU | S_IRWXG;
  }
  return mode;
}

}  // namespace

absl::Status MakeRootDirectory(absl::string_view root) { return MakeHostDirectories(root, kRootDirectoryMode); }

absl::Status MakeRootDirectoryLike(absl::string_view root, absl::string_view model) {
  boost::system::error_code ignored;
  if (boost::filesystem::is_directory(std::string(root), ignored)) return absl::OkStatus();
  return MakeHostDirectories(root, ModeNoWiderThan(model));
}

}  // namespace repotxn::storage
