// Aliases for protocol/git_config.h.
#ifndef REPOTXN_DAEMON_GIT_CONFIG_H_
#define REPOTXN_DAEMON_GIT_CONFIG_H_

#include "protocol/git_config.h"

namespace repotxn::daemon {

using protocol::GitConfig;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_GIT_CONFIG_H_
