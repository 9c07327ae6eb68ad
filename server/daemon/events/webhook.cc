#include "server/daemon/events/webhook.h"

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/http/client.h"
#include "storage/base/checksum.h"

namespace repotxn::daemon {
namespace {

// Only the status matters. A longer body costs the connection.
constexpr size_t kWebhookResponseBytesMax = 64 << 10;

class Webhook final : public EventSink {
 public:
  Webhook(const http::Url& url, const WebhookOptions& options)
      : target_(url.target),
        client_(url,
                {.connect_timeout = options.connect_timeout,
                 .write_timeout = options.idle_timeout,
                 .read_timeout = options.idle_timeout,
                 .keeps_alive = true,
                 .response_bytes_max = kWebhookResponseBytesMax,
                 .tls = options.tls}) {}

  absl::Status Deliver(const txn::ConsumedEntry& entry) override {
    const auto response = client_.Send({.method = "POST",
                                        .target = target_,
                                        .headers = {{"Content-Type", "application/json"},
                                                    {"Repotxn-Incarnation", entry.incarnation.ToHex()},
                                                    {"Repotxn-Lsn", absl::StrCat(entry.lsn.value())},
                                                    {"Repotxn-Transaction", entry.transaction_id.ToHex()}},
                                        .body = EventJson(entry)});
    if (absl::IsCancelled(response.status())) return absl::CancelledError("webhook is stopping");
    if (!response.ok()) return absl::UnavailableError(absl::StrCat("webhook: ", response.status().message()));
    if (response->status / 100 == 2) return absl::OkStatus();
    return absl::UnavailableError(absl::StrCat("webhook returned HTTP status ", response->status));
  }

  void Cancel() override { client_.Cancel(); }

 private:
  const std::string target_;
  http::Client client_;
};

}  // namespace

absl::StatusOr<http::Url> ParseWebhookUrl(const std::string& url) {
  const absl::StatusOr<http::Url> parsed = http::ParseUrl(url);
  if (!parsed.ok()) {
    return absl::InvalidArgumentError("expected http[s]://HOST[:PORT][/PATH]");
  }
  return *parsed;
}

std::string WebhookDigest(const http::Url& url) {
  const std::string text = absl::StrCat(url.is_https ? "https://" : "http://", absl::AsciiStrToLower(url.host), ":",
                                        url.port, url.target);
  return absl::BytesToHexString(storage::Sha256(text).substr(0, 8));
}

std::unique_ptr<EventSink> MakeWebhook(const http::Url& url, const WebhookOptions& options) {
  return std::make_unique<Webhook>(url, options);
}

}  // namespace repotxn::daemon
