// Aliases for protocol/push_policy.h.
#ifndef REPOTXN_DAEMON_PUSH_POLICY_H_
#define REPOTXN_DAEMON_PUSH_POLICY_H_

#include "daemon/git_config.h"
#include "protocol/push_policy.h"

namespace repotxn::daemon {

using protocol::PushPolicy;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_PUSH_POLICY_H_
