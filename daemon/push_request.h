// Aliases for protocol/push_request.h.
#ifndef REPOTXN_DAEMON_PUSH_REQUEST_H_
#define REPOTXN_DAEMON_PUSH_REQUEST_H_

#include "daemon/pkt_line.h"
#include "protocol/push_request.h"

namespace repotxn::daemon {

using protocol::PushCapabilities;
using protocol::PushCommand;
using protocol::PushRequest;
using protocol::PushRequestLimits;
using protocol::PushRequestParser;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_PUSH_REQUEST_H_
