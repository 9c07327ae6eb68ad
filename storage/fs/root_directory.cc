#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include <boost/filesystem/directory.hpp>
#include <boost/filesystem/operations.hpp>

#include "storage/fs/private_modes.h"
#include "storage/os/descriptor.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"

namespace repotxn::storage {
namespace {

// The files below have the modes that Git gives them, so this is what keeps other accounts out.
constexpr mode_t kRootDirectoryMode = 0770;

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

// The mode of an empty directory is mostly that of a plain `mkdir`, not a decision about what will
// be in it. A sticky one is there to be shared.
void CloseIfEmpty(const std::string& root) {
  struct stat info = {};
  if (stat(root.c_str(), &info) != 0 || !S_ISDIR(info.st_mode)) return;
  if ((info.st_mode & S_IRWXO) == 0 || (info.st_mode & S_ISVTX) != 0) return;
  boost::system::error_code error;
  for (boost::filesystem::directory_iterator entry(root, error), end; !error && entry != end; entry.increment(error)) {
    if (entry->path().filename() != "lost+found") return;
  }
  // A volume may belong to another account. The private modes of what is put into it then protect that.
  if (!error) static_cast<void>(chmod(root.c_str(), info.st_mode & ALLPERMS & ~static_cast<mode_t>(S_IRWXO)));
}

// The bits for the group that let in nobody whom `model` or an ancestor keeps out.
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
    if (at == real) mode &= S_IRWXU | group;
    if ((group & S_IXGRP) == 0) mode &= S_IRWXU;
  }
  return mode;
}

}  // namespace

absl::Status MakePrivateHostDirectories(absl::string_view path) { return MakeHostDirectories(path, kRootDirectoryMode); }

absl::Status MakePrivateHostFile(const std::string& path) {
  // Merely opening and closing a named pipe would end its reader.
  if (struct stat info = {}; stat(path.c_str(), &info) == 0) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(MakePrivateHostDirectories(boost::filesystem::path(path).parent_path().string()));
  const OwnedDescriptor file(open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, kPrivateFileMode));
  return file.is_open() ? absl::OkStatus() : absl::ErrnoToStatus(errno, "cannot create the file");
}

absl::Status MakeRootDirectory(absl::string_view root) {
  CloseIfEmpty(std::string(root));
  return MakePrivateHostDirectories(root);
}

absl::Status MakeRootDirectoryLike(absl::string_view root, absl::string_view model) {
  CloseIfEmpty(std::string(root));
  boost::system::error_code ignored;
  if (boost::filesystem::is_directory(std::string(root), ignored)) return absl::OkStatus();
  return MakeHostDirectories(root, ModeNoWiderThan(model));
}

}  // namespace repotxn::storage
