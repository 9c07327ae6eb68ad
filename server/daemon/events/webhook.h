// Tells committed entries to an HTTP server, by POST of their JSON (server/daemon/events/event_sink.h).
//
// Delivered is what was answered with 2xx. Everything else, a time-out and a lost connection included, may or may not
// have arrived and is sent again, so receivers must bear repetition. Headers to know an entry by:
//   Repotxn-Incarnation, Repotxn-Lsn   name the entry for ever
//   Repotxn-Transaction                id of its transaction
// Redirects are not followed.
//
// Externally synchronised; Cancel() from any thread.
#ifndef REPOTXN_DAEMON_WEBHOOK_H_
#define REPOTXN_DAEMON_WEBHOOK_H_

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/daemon/events/event_sink.h"
#include "server/http/tls_context.h"
#include "server/http/url.h"

namespace repotxn::daemon {

// http[s]://HOST[:PORT][/PATH]; kInvalidArgument for anything else.
absl::StatusOr<http::Url> ParseWebhookUrl(const std::string& url);

// 16 hex digits that identify the URL without showing it, since it may contain a secret.
std::string WebhookDigest(const http::Url& url);

struct WebhookOptions {
  absl::Duration connect_timeout = absl::Seconds(10);
  // Without a byte in either direction.
  absl::Duration idle_timeout = absl::Seconds(30);
  // For https. Null trusts the authorities of the system.
  http::TlsContext::Shared tls = nullptr;
};

std::unique_ptr<EventSink> MakeWebhook(const http::Url& url, const WebhookOptions& options);

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_WEBHOOK_H_
