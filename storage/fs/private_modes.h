// The modes that keep other accounts out of what is created outside a closed directory. The group
// keeps its access, so that a container can change its uid. Thread-safe.
#ifndef REPOTXN_STORAGE_FS_PRIVATE_MODES_H_
#define REPOTXN_STORAGE_FS_PRIVATE_MODES_H_

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

inline constexpr uint32_t kPrivateFileMode = 0640;
inline constexpr uint32_t kPrivateDirectoryMode = 0750;
inline constexpr uint32_t kAccessOfOthers = 0007;

// Makes the directory and its missing ancestors. Unlike MakeRootDirectory(), it never changes one
// that exists. Nothing is synced. Errors: those of mkdir.
absl::Status MakePrivateHostDirectories(absl::string_view path);

// Makes an empty file and its missing ancestors, unless something is at `path`. Nothing is synced.
// Errors: those of mkdir and open.
absl::Status MakePrivateHostFile(const std::string& path);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_FS_PRIVATE_MODES_H_
