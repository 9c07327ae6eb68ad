// Aliases for protocol/push_report.h.
#ifndef REPOTXN_DAEMON_PUSH_REPORT_H_
#define REPOTXN_DAEMON_PUSH_REPORT_H_

#include "daemon/push_request.h"
#include "protocol/push_report.h"

namespace repotxn::daemon {

namespace reason = protocol::reason;
using protocol::CleanLine;
using protocol::CleanText;
using protocol::EncodeFatal;
using protocol::EncodePushReport;
using protocol::PushReport;
using protocol::RefReport;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_PUSH_REPORT_H_
