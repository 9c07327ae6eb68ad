// Aliases for protocol/recent_changes.h.
#ifndef REPOTXN_DAEMON_RECENT_CHANGES_H_
#define REPOTXN_DAEMON_RECENT_CHANGES_H_

#include "protocol/recent_changes.h"

namespace repotxn::daemon {

using protocol::RecentChanges;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_RECENT_CHANGES_H_
