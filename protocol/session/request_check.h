// Checks what the host has added to a request. Private to protocol/. Thread-safe.
#ifndef REPOTXN_PROTOCOL_SESSION_REQUEST_CHECK_H_
#define REPOTXN_PROTOCOL_SESSION_REQUEST_CHECK_H_

#include "absl/status/status.h"
#include "protocol/request.h"

namespace repotxn::protocol {

// kInvalidArgument if the settings or the hook variables break a rule of protocol/request.h. The
// client sees the message, so it never quotes a hidden ref or the value of a variable.
absl::Status CheckHostAdditions(const Request& request);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_SESSION_REQUEST_CHECK_H_
