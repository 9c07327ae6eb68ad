// Runs one hook program.
//
// A hook gets exactly the environment of HookEnvironment(), a process group of its own and no
// descriptor but the standard three. It does not inherit the store's LOCK, because a background job
// would then keep the store from being opened. A file without "#!" is run by /bin/sh.
//
// Thread-compatible.
#ifndef REPOTXN_PROTOCOL_GIT_HOOK_H_
#define REPOTXN_PROTOCOL_GIT_HOOK_H_

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/os/descriptor.h"
#include "storage/wait_limit.h"

namespace repotxn::protocol {

class ProcReceiveExchange;

// Where a hook runs and what it may see.
struct HookPlace {
  // Absolute path of a directory that is a repository: GIT_DIR and the working directory.
  std::string directory;
  // Its objects/ is the quarantine of a push that is not committed yet.
  bool is_quarantine = false;
  std::vector<std::string> push_options;
  bool has_push_options = false;  // the hook is given them, even if there are none
  std::string transaction_id;
  std::string search_path = "/usr/local/bin:/usr/bin:/bin";
  // Further variables, each "NAME=value".
  std::vector<std::string> variables = {};
  // Kills the hook.
  storage::CancellationToken cancellation = {};
};

// The whole environment, each "NAME=value", sorted. docs/server/hooks.md lists the variables.
std::vector<std::string> HookEnvironment(const HookPlace& place);

// Whether the server sets this variable for some hook, or keeps its name for later use.
bool IsServerHookVariable(absl::string_view name);

// Takes output of a hook as it comes.
using HookOutput = std::function<void(absl::string_view text)>;

struct HookCall {
  std::string program = {};  // Absolute, or relative to the place's directory.
  std::vector<std::string> arguments = {};
  absl::string_view input = {};
  // If set, it supplies the standard input and takes the standard output.
  ProcReceiveExchange* exchange = nullptr;
};

// What a hook that has ended may have left running.
struct HookRemains {
  std::vector<int> groups;
  // Pipes that such processes still hold. They would die of SIGPIPE if these were closed.
  std::vector<storage::OwnedDescriptor> outputs;
};

// Returns whether the hook exited with 0. What it left running is added to `*remains`, or killed
// with its process group if that is null.
//
// Errors
//   kDeadlineExceeded    the timeout passed; the group was killed.
//   kCancelled           the same for the place's cancellation.
//   kNotFound            its interpreter or the file is absent.
//   kPermissionDenied    the file may not be executed.
//   kResourceExhausted   no process.
absl::StatusOr<bool> CallHook(const HookPlace& place, const HookCall& call, absl::Duration timeout,
                              const HookOutput& output, HookRemains* remains);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_GIT_HOOK_H_
