// Serves the status page. Thread-safe.
#ifndef REPOTXN_DAEMON_STATUS_PAGE_H_
#define REPOTXN_DAEMON_STATUS_PAGE_H_

#include "absl/strings/string_view.h"
#include "daemon/base/routing.h"
#include "daemon/http/http_message.h"

namespace repotxn::daemon {

// Answers a GET of "/" or of a path below kPageFilesPrefix.
void ServeStatusPage(const HttpRequest& request, ResponseWriter& out);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_STATUS_PAGE_H_
