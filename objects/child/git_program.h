// Facts about the Git program that SetGitProgram() in objects/git_child.h chooses. Thread-safe.
#ifndef REPOTXN_OBJECTS_GIT_PROGRAM_H_
#define REPOTXN_OBJECTS_GIT_PROGRAM_H_

#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"

namespace repotxn::objects {

// The program as argv[0] of a child whose PATH is GitSearchPath().
std::string GitProgram();

// kFailedPrecondition, saying that `purpose` needs it, unless the program has at least this major
// and minor version. The first call that needs the version may ask the program, and returns the
// errors of RunGit().
absl::Status RequireGit(std::pair<int, int> oldest, absl::string_view purpose);

// While an object of this class exists, RequireGit() succeeds without asking the program. It is for
// tests of stores on an in-memory file system, in which no Git can run.
class GitRequirementWaiver {
 public:
  GitRequirementWaiver();
  ~GitRequirementWaiver();
  GitRequirementWaiver(const GitRequirementWaiver&) = delete;
  GitRequirementWaiver& operator=(const GitRequirementWaiver&) = delete;
};

// Whether the program knows `name`, in lower case, as the id of an fsck message. The first call
// asks the program, and returns the errors of RunGit().
absl::StatusOr<bool> IsFsckMessageId(absl::string_view name);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_GIT_PROGRAM_H_
