// The rules of `git fsck --strict` for .git, .gitmodules and .gitattributes in a tree. They protect
// the clients that check the tree out. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_SPECIAL_FILES_H_
#define REPOTXN_OBJECTS_SPECIAL_FILES_H_

#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace repotxn::objects {

// Recent versions of Git refuse a longer name in a tree.
inline constexpr size_t kEntryNameBytesMax = 4096;

// Each also matches the spellings that HFS+ or NTFS treats as the same name.
bool IsDotGit(const std::string& name);
bool IsDotGitmodules(const std::string& name);
bool IsDotGitattributes(const std::string& name);

// OK only if no supported version of Git even warns. Errors: kInvalidArgument.
absl::Status CheckGitmodules(absl::string_view content);
absl::Status CheckGitattributes(absl::string_view content);

// True only if no supported version of Git even warns, and false in doubt.
bool IsPlainSymlinkName(const std::string& name);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_SPECIAL_FILES_H_
