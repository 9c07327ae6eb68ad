// Aliases for protocol/push_judge.h.
#ifndef REPOTXN_DAEMON_PUSH_JUDGE_H_
#define REPOTXN_DAEMON_PUSH_JUDGE_H_

#include "daemon/push_policy.h"
#include "daemon/push_report.h"
#include "daemon/recent_changes.h"
#include "protocol/hook_set.h"
#include "protocol/push_judge.h"

namespace repotxn::daemon {

using protocol::HookSet;
using protocol::PushJudge;
using protocol::ReadHookSet;
using protocol::ReadPushPolicy;
using protocol::ReadResolved;
using protocol::RefusalOf;

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_PUSH_JUDGE_H_
