// Serves the status page. Thread-safe.
#ifndef REPOTXN_DAEMON_STATUS_PAGE_H_
#define REPOTXN_DAEMON_STATUS_PAGE_H_

#include <optional>
#include <string_view>

#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

// Answers a GET of "/" or of a path below kPageFilesPrefix.
void ServeStatusPage(const HttpRequest& request, ResponseWriter& out);

// Returns the content of a file of server/daemon/page/, or of "chart.min.js" if the build found it.
// cmake/status_page.cmake generates the definition.
std::optional<std::string_view> FindPageFile(std::string_view name);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_STATUS_PAGE_H_
