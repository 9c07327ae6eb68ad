#include "server/daemon/routes/status_page.h"

#include <string>

#include "absl/strings/match.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/base/routing.h"

namespace repotxn::daemon {
namespace {

// Trusted Types make the browser refuse any string that a script tries to use as markup.
constexpr const char* kPagePolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'";

const char* PageContentType(absl::string_view name) {
  if (absl::EndsWith(name, ".html")) return "text/html; charset=utf-8";
  if (absl::EndsWith(name, ".css")) return "text/css; charset=utf-8";
  return absl::EndsWith(name, ".svg") ? "image/svg+xml" : "text/javascript; charset=utf-8";
}

}  // namespace

void ServeStatusPage(const HttpRequest& request, ResponseWriter& out) {
  const std::string name =
      request.path == "/" ? "index.html" : request.path.substr(kPageFilesPrefix.size());
  const auto content = FindPageFile(name);
  // The page's relative links work only from "/".
  if (!content || (name == "index.html" && request.path != "/")) {
    return ReplyTextError(absl::NotFoundError("no such endpoint"), out);
  }
  out.Reply(200, PageContentType(name), absl::string_view(content->data(), content->size()),
            {{"Content-Security-Policy", kPagePolicy},
             {"X-Content-Type-Options", "nosniff"},
             {"Referrer-Policy", "no-referrer"},
             {"Cache-Control", "no-cache"}});
}

}  // namespace repotxn::daemon
