// The parts of RunGit(), for code that streams to a child by itself with storage::ChildProcess.
// They read nothing but the repository's pack.threads, which wins if it is lower than ours.
//
// Thread-safe.
#ifndef REPOTXN_OBJECTS_CHILD_GIT_LAUNCH_H_
#define REPOTXN_OBJECTS_CHILD_GIT_LAUNCH_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "objects/git_child.h"
#include "storage/owned_descriptor.h"

namespace repotxn::objects {

// Whole command line: program, `-c` settings, arguments. kInvalidArgument when a field breaks its
// rule.
absl::StatusOr<std::vector<std::string>> ClosedArguments(const GitCommand& command);
// Whole environment, each "NAME=value", sorted by name. kInvalidArgument when a field breaks its
// rule.
absl::StatusOr<std::vector<std::string>> ClosedEnvironment(const GitCommand& command);

// Gives all that `input` has to the child at the other end of `pipe`, which is closed then. A child
// that wants no more is no error. Errors of the source.
absl::Status FeedChild(const InputSource& input, storage::OwnedDescriptor pipe);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_CHILD_GIT_LAUNCH_H_
