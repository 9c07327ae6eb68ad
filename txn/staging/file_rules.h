// Decides which files and directories would make a repository unreadable to stock Git. Private to
// txn/. The rules apply when a change is staged, not to entries that are already in the log.
// Pure and thread-safe.
#ifndef REPOTXN_TXN_FILE_RULES_H_
#define REPOTXN_TXN_FILE_RULES_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"
#include "storage/ref_format.h"

namespace repotxn::txn {

struct RepositoryFormats {
  ObjectFormat objects = ObjectFormat::kSha1;
  RefFormat refs = RefFormat::kFiles;
};

// Returns the content that a write replaces; empty if there is no such file.
using OldContentReader = absl::FunctionRef<absl::StatusOr<std::string>()>;

// kInvalidArgument if the file may not have this path, content or mode. A configuration may keep
// the unsupported settings that it has; `read_old` is called only if `content` has any.
absl::Status CheckFileWrite(absl::string_view path, absl::string_view content, uint32_t mode,
                            RepositoryFormats formats, OldContentReader read_old);

// The mode of a file that is written without one: `old_mode` if it exists, 0755 for a new hook, and
// otherwise 0644. kInvalidArgument for a hook that would stay switched off.
absl::StatusOr<uint32_t> DefaultFileMode(absl::string_view path, absl::string_view content,
                                         std::optional<uint32_t> old_mode);

// kFailedPrecondition if Git needs the file.
absl::Status CheckFileRemoval(absl::string_view path, RepositoryFormats formats);

// kFailedPrecondition if Git would misread a directory at `path`.
absl::Status CheckDirectoryCreation(absl::string_view path);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FILE_RULES_H_
