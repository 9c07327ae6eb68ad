// Paths on the host that depend on this process: its PATH and home directories.
// Thread-safe.
#ifndef REPOTXN_STORAGE_HOST_PATHS_H_
#define REPOTXN_STORAGE_HOST_PATHS_H_

#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

// The absolute entries of this process's PATH, separated by colons.
std::string ProcessSearchPath();

// This process's environment as "NAME=value". No other thread may change it meanwhile.
std::vector<std::string> ProcessEnvironment();

// The absolute path of an executable file. A `name` with a slash is relative to the working
// directory; any other is looked up in the directories of `search_path`.
std::optional<std::string> FindExecutable(const std::string& name, absl::string_view search_path);

// Puts the working directory in front of a relative `path`. Keeps its symbolic links, which an
// operator may change while a server runs. kUnavailable if the working directory cannot be read.
absl::StatusOr<std::string> AbsoluteHostPath(const std::string& path);

// Whether there is a file, a directory or a symbolic link at `path`, even a dangling one.
bool HostPathExists(const std::string& path);

// Whether both paths exist and lead to the same file.
bool IsSameHostFile(const std::string& a, const std::string& b);

// The home directory of `user`, or of this process if `user` is empty.
std::optional<std::string> HomeDirectoryOf(const std::string& user);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_HOST_PATHS_H_
