// Lets a test damage a file that is read-only, as packs are, without being root.
#ifndef REPOTXN_TESTS_SUPPORT_OVERWRITE_H_
#define REPOTXN_TESTS_SUPPORT_OVERWRITE_H_

#include <sys/stat.h>

#include <fstream>
#include <string>

namespace repotxn::testing {

// Creates the file, or replaces its content. An existing file keeps its inode and its mode.
[[nodiscard]] inline bool Overwrite(const std::string& path, const std::string& bytes) {
  struct stat before = {};
  const bool exists = stat(path.c_str(), &before) == 0;
  if (exists && chmod(path.c_str(), before.st_mode | S_IWUSR) != 0) return false;
  const bool is_written = (std::ofstream(path, std::ios::binary) << bytes).flush().good();
  return (!exists || chmod(path.c_str(), before.st_mode) == 0) && is_written;
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_OVERWRITE_H_
