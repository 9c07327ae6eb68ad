// Decides what an HTTP response, or the lack of one, says about a call.
//
// A proxy may answer in place of the server, also after the server has done the work. So a write
// counts as refused only if the response shows that it was.
//
// Pure and thread-safe.
#ifndef REPOTXN_CLI_SERVER_REPLY_H_
#define REPOTXN_CLI_SERVER_REPLY_H_

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/call.h"

namespace repotxn::cli {

// Returns the server's reply, a refusal by the server or a proxy, or an error from NoReplyError().
absl::StatusOr<admin::Reply> InterpretResponse(const admin::Call& call, int status,
                                               absl::string_view body);

// A kUnavailable error for a call that may have reached the server.
absl::Status NoReplyError(const admin::Call& call, absl::string_view cause);

// Whether the error is from NoReplyError() and its call may have changed something.
bool IsOutcomeUnknown(const absl::Status& error);

}  // namespace repotxn::cli

#endif  // REPOTXN_CLI_SERVER_REPLY_H_
