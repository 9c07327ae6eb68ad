#include <algorithm>
#include <fstream>
#include <sstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "admin/bounded_json.h"
#include "admin/error_json.h"
#include "admin/token_file.h"
#include "cli/backend.h"
#include "http/client.h"
#include "storage/status_macros.h"

namespace repotxn::cli {
namespace {

// Unlinking from a pool and making one copy objects before they answer, and housekeeping does its work.
constexpr absl::Duration kAnswerTimeout = absl::Hours(1);
constexpr size_t kAnswerDepthMax = 32;

std::string Target(const admin::Call& call) {
  std::string target = absl::StrCat("/api/", http::PercentEncode(call.path, /*kept=*/"/"));
  char separator = '?';
  for (const auto& [name, value] : call.query) {
    target += absl::StrCat(std::string(1, separator), http::PercentEncode(name), "=",
                           http::PercentEncode(value));
    separator = '&';
  }
  return target;
}

// What is not from the interface itself (a proxy, a refusal of the token) as if it were.
admin::Reply Foreign(int status, absl::string_view text) {
  text = absl::StripAsciiWhitespace(text);
  const absl::StatusCode code = status == 401   ? absl::StatusCode::kUnauthenticated
                                : status == 403 ? absl::StatusCode::kPermissionDenied
                                                : absl::StatusCode::kUnavailable;
  admin::Reply reply = admin::ErrorReply(absl::Status(code, text.empty() ? "no reason given" : text));
  // An unreadable answer is a failure even if its HTTP status says success.
  if (status >= 300) reply.status = status;
  return reply;
}

class ServerBackend final : public Backend {
 public:
  ServerBackend(const http::Url& url, const std::string& token, http::TlsContext::Shared tls)
      : client_(url, {.read_timeout = kAnswerTimeout, .tls = std::move(tls)}) {
    if (!token.empty()) headers_.emplace_back("Authorization", "Bearer " + token);
  }

  absl::StatusOr<admin::Reply> Send(const admin::Call& call) override {
    http::ClientRequest request = {.method = call.method, .target = Target(call), .headers = headers_, .body = call.body};
    if (!call.request_id.empty()) {
      // A header cannot carry these, and an altered id could equal another.
      const auto is_control = [](char c) { return absl::ascii_iscntrl(static_cast<unsigned char>(c)); };
      if (std::any_of(call.request_id.begin(), call.request_id.end(), is_control) ||
          absl::StripAsciiWhitespace(call.request_id) != call.request_id) {
        return absl::InvalidArgumentError(
            "invalid request id: expected no control characters and no space at either end");
      }
      request.headers.emplace_back("Idempotency-Key", call.request_id);
    }
    if (!call.body.empty()) request.headers.emplace_back("Content-Type", "application/json");
    const absl::StatusOr<http::ClientResponse> result = client_.Send(request);
    if (!result.ok()) {
      return absl::UnavailableError(absl::StrCat("no response from the server: ", result.status().message()));
    }
    absl::StatusOr<admin::Json> body = admin::ParseBoundedJson(result->body, kAnswerDepthMax);
    if (!body.ok() && absl::StartsWith(result->body, "{")) {
      return Foreign(result->status,
                     absl::StrCat("cannot read the server's response: ", body.status().message()));
    }
    if (!body.ok() || !body->is_object()) return Foreign(result->status, result->body);
    return admin::Reply{result->status, *std::move(body)};
  }

 private:
  http::Client client_;
  http::HeaderList headers_;
};

absl::StatusOr<std::string> ReadToken(const std::string& file) {
  if (file.empty()) return "";
  std::ifstream stream(file);
  if (!stream) return absl::NotFoundError("the token file cannot be read");
  std::ostringstream text;
  text << stream.rdbuf();
  return admin::FirstToken(text.str(), file);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Backend>> ConnectToServer(const std::string& url,
                                                         const std::string& token_file,
                                                         const std::string& tls_ca) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string token, ReadToken(token_file));
  const absl::StatusOr<http::Url> server = http::ParseUrl(url);
  if (!server.ok() || server->target != "/") {
    return absl::InvalidArgumentError(
        "invalid server URL: expected http://HOST:PORT or https://HOST:PORT");
  }
  http::TlsContext::Shared tls;
  if (server->is_https) {
    REPOTXN_ASSIGN_OR_RETURN(tls, http::TlsContext::ForClient(tls_ca));
  }
  return std::make_unique<ServerBackend>(*server, token, std::move(tls));
}

}  // namespace repotxn::cli
