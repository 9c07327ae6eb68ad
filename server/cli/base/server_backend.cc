#include <algorithm>
#include <stop_token>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/admin/base/call_stream.h"
#include "server/admin/base/token_file.h"
#include "server/cli/base/backend.h"
#include "server/cli/base/server_reply.h"
#include "server/http/client.h"
#include "storage/os/host_file.h"
#include "storage/status_macros.h"

namespace repotxn::cli {
namespace {

// Unlinking from a pool and making one copy objects before they answer, and housekeeping does its work.
constexpr absl::Duration kAnswerTimeout = absl::Hours(1);

std::string Target(const admin::Call& call) {
  return absl::StrCat("/api/", http::PercentEncode(call.path, /*kept=*/"/"), http::EncodeQuery(call.query));
}

// Takes a response as it arrives: a stream, or one document.
class ResponseCollector {
 public:
  explicit ResponseCollector(const admin::Call* call) : call_(*call), stream_(&watched_) {
    watched_.progress = call->progress;
    if (call->output) watched_.output = [this](absl::string_view bytes) { return output_error_ = call_.output(bytes); };
  }

  absl::Status Take(const http::Head& head, absl::string_view bytes) {
    const auto type = head.headers.find("content-type");
    is_stream_ = head.status == 200 && type != head.headers.end() &&
                 (absl::StartsWith(type->second, admin::kCallStreamType) ||
                  absl::StartsWith(type->second, admin::kDownloadStreamType));
    if (is_stream_) return stream_.Feed(bytes);
    // For example, a proxy has removed the Accept header.
    if (call_.output && head.status == 200 && type != head.headers.end() && type->second == "application/octet-stream") {
      return absl::DataLossError("expected a download stream, not bare bytes");
    }
    absl::StrAppend(&body_, bytes);
    return absl::OkStatus();
  }

  // `response` is the result of a request that may have reached the server.
  absl::StatusOr<admin::Reply> Finish(const absl::StatusOr<http::ClientResponse>& response) const {
    if (!output_error_.ok()) return output_error_;
    if (stream_.reply()) return *stream_.reply();
    if (!response.ok()) return NoReplyError(call_, response.status().message());
    if (is_stream_) return NoReplyError(call_, "the response is truncated");
    return InterpretResponse(call_, response->status, body_);
  }

 private:
  const admin::Call& call_;
  admin::Call watched_;
  admin::CallStreamReader stream_;
  absl::Status output_error_;
  bool is_stream_ = false;
  std::string body_;
};

class ServerBackend final : public Backend {
 public:
  ServerBackend(const http::Url& url, const std::string& token, http::TlsContext::Shared tls)
      : client_(url, {.write_timeout = kAnswerTimeout, .read_timeout = kAnswerTimeout, .tls = std::move(tls)}),
        base_(absl::StripSuffix(url.target, "/")),
        has_token_(!token.empty()) {
    headers_.emplace_back("Accept",
                          absl::StrCat("application/json, ", admin::kCallStreamType, ", ", admin::kDownloadStreamType));
    if (!token.empty()) headers_.emplace_back("Authorization", "Bearer " + token);
  }

  absl::StatusOr<admin::Reply> Send(const admin::Call& call) override {
    http::ClientRequest request = {.method = call.method, .target = base_ + Target(call), .headers = headers_, .body = call.body};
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
    absl::Status input_error;
    if (call.input) {
      request.headers.emplace_back("Content-Type", "application/octet-stream");
      request.body_source = [&](absl::Span<char> buffer) {
        absl::StatusOr<size_t> size = call.input(buffer);
        input_error = size.status();
        return size;
      };
    }
    ResponseCollector collector(&call);
    request.response_sink = [&](const http::Head& head, absl::string_view bytes) { return collector.Take(head, bytes); };
    // Closing the connection is what cancels the call on the server.
    const std::stop_callback cancel(call.cancellation, [this] { client_.Cancel(); });
    const absl::StatusOr<http::ClientResponse> result = client_.Send(request);
    if (!input_error.ok()) return input_error;
    if (!result.ok() && !client_.may_have_sent()) {
      if (call.cancellation.stop_requested()) return absl::CancelledError("the call was not started");
      return absl::UnavailableError(absl::StrCat("no response from the server: ", result.status().message()));
    }
    absl::StatusOr<admin::Reply> reply = collector.Finish(result);
    if (reply.ok() && reply->status == 401) AddTokenAdvice(reply->body);
    return reply;
  }

 private:
  void AddTokenAdvice(admin::Json& body) const {
    const admin::Json::json_pointer message("/error/message");
    if (!body.contains(message) || !body[message].is_string()) return;
    body[message] = absl::StrCat(body[message].get<std::string>(),
                                 has_token_ ? "; check the first token in the --token-file" : "; give one with --token-file FILE");
  }

  http::Client client_;
  const std::string base_;  // The path below which a proxy offers the server, or empty.
  const bool has_token_;
  http::HeaderList headers_;
};

absl::StatusOr<std::string> ReadToken(const std::string& file) {
  if (file.empty()) return "";
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, storage::ReadHostFile(file));
  return admin::FirstToken(text, file);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Backend>> ConnectToServer(const std::string& url,
                                                         const std::string& token_file,
                                                         const std::string& tls_ca) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string token, ReadToken(token_file));
  const absl::StatusOr<http::Url> server = http::ParseUrl(url);
  if (!server.ok() || absl::StrContains(server->target, '?')) {
    return absl::InvalidArgumentError(
        "invalid server URL: expected http://HOST:PORT or https://HOST:PORT, optionally with a path");
  }
  http::TlsContext::Shared tls;
  if (server->is_https) {
    REPOTXN_ASSIGN_OR_RETURN(tls, http::TlsContext::ForClient(tls_ca));
  }
  return std::make_unique<ServerBackend>(*server, token, std::move(tls));
}

}  // namespace repotxn::cli
