// Calls the host's callbacks and streams. An exception must not unwind a session, because it would
// leave the client without an answer and hooks without their outcome, and it would end the process
// on the thread that sends keep-alives. Private to protocol/. Thread-safe.
#ifndef REPOTXN_PROTOCOL_WIRE_HOST_CALLS_H_
#define REPOTXN_PROTOCOL_WIRE_HOST_CALLS_H_

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace repotxn::protocol {

// Returns the result of `call`, or kInternal if it throws. A client may see the error, so it only
// says that `name` threw. The exception's text is logged.
absl::Status CallHost(absl::string_view name, absl::FunctionRef<absl::Status()> call);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_WIRE_HOST_CALLS_H_
