// Aliases for protocol/git_hook.h.
#ifndef REPOTXN_DAEMON_GIT_HOOK_H_
#define REPOTXN_DAEMON_GIT_HOOK_H_

#include "protocol/git_hook.h"

namespace repotxn::daemon {

using protocol::HookEnvironment;
using protocol::HookOutput;
using protocol::HookPlace;
using protocol::RunHook;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_GIT_HOOK_H_
