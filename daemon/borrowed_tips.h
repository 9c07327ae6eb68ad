// Aliases for protocol/borrowed_tips.h.
#ifndef REPOTXN_DAEMON_BORROWED_TIPS_H_
#define REPOTXN_DAEMON_BORROWED_TIPS_H_

#include "protocol/borrowed_tips.h"

namespace repotxn::daemon {

using protocol::BorrowedTips;
using protocol::kBorrowedTipsMax;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_BORROWED_TIPS_H_
