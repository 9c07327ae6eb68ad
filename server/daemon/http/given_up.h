// The response to a request on which the server gives up while it may still be carried out.
// Thread-safe.
#ifndef REPOTXN_DAEMON_HTTP_GIVEN_UP_H_
#define REPOTXN_DAEMON_HTTP_GIVEN_UP_H_

#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"
#include "server/admin/base/error_json.h"
#include "server/daemon/http/http_message.h"
#include "storage/base/unknown_outcome.h"

namespace repotxn::daemon {

// Its status is 503.
struct GivenUp {
  // A plain 503 promises that nothing was committed, so a write gets an unknown outcome.
  static GivenUp Because(absl::string_view why, bool may_write) {
    if (!may_write) return {"text/plain", absl::StrCat(why, "\n")};
    const absl::Status error =
        absl::UnavailableError(absl::StrCat(why, "; the outcome is not known"));
    return {"application/json",
            admin::JsonText(admin::ErrorReply(storage::WithUnknownOutcome(error)).body)};
  }
  void Send(ResponseWriter& out) const {
    out.Reply(503, content_type, body, {{"Retry-After", "1"}});
  }

  std::string content_type;
  std::string body;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_HTTP_GIVEN_UP_H_
