#include <sys/stat.h>

#include <cerrno>
#include <string>

#include <boost/filesystem/operations.hpp>

#include "storage/posix_file_system.h"

namespace repotxn::storage {

absl::Status MakeRootDirectory(absl::string_view root) {
  boost::filesystem::path path;
  for (const boost::filesystem::path& component : boost::filesystem::path(std::string(root.data(), root.size()))) {
    path /= component;
    // Not 0777: a permissive umask would let anyone replace the files of the store.
    if (mkdir(path.c_str(), 0775) == 0) continue;
    const int error = errno;
    boost::system::error_code ignored;
    if (!boost::filesystem::is_directory(path, ignored)) {
      return absl::ErrnoToStatus(error, "cannot create the store's root directory");
    }
  }
  return absl::OkStatus();
}

}  // namespace repotxn::storage
