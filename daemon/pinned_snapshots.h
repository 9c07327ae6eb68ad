// Aliases for protocol/pinned_snapshots.h.
#ifndef REPOTXN_DAEMON_PINNED_SNAPSHOTS_H_
#define REPOTXN_DAEMON_PINNED_SNAPSHOTS_H_

#include "protocol/pinned_snapshots.h"

namespace repotxn::daemon {

using protocol::PinnedSnapshots;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_PINNED_SNAPSHOTS_H_
