// The files of the status page. cmake/status_page.cmake generates the definition.
#ifndef REPOTXN_DAEMON_PAGE_FILES_H_
#define REPOTXN_DAEMON_PAGE_FILES_H_

#include <optional>
#include <string_view>

namespace repotxn::daemon {

// Returns the content of a file of daemon/page/, or of "chart.min.js" if the build found it.
std::optional<std::string_view> FindPageFile(std::string_view name);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_PAGE_FILES_H_
