// Decides which files and directories would make a repository unreadable to stock Git. Private to
// txn/. The rules apply when a change is staged, not to entries that are already in the log.
// Pure and thread-safe.
#ifndef REPOTXN_TXN_FILE_RULES_H_
#define REPOTXN_TXN_FILE_RULES_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::txn {

// kInvalidArgument if the file may not have this path, content or mode.
absl::Status CheckFileWrite(absl::string_view path, absl::string_view content, uint32_t mode,
                            ObjectFormat format);

// kFailedPrecondition if Git needs the file.
absl::Status CheckFileRemoval(absl::string_view path, ObjectFormat format);

// kFailedPrecondition if Git would misread a directory at `path`.
absl::Status CheckDirectoryCreation(absl::string_view path);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FILE_RULES_H_
