#include "server/cli/base/server_reply.h"

#include <array>
#include <string>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/admin/base/bounded_json.h"
#include "server/admin/base/error_json.h"
#include "storage/base/unknown_outcome.h"

namespace repotxn::cli {
namespace {

constexpr size_t kAnswerDepthMax = 32;
constexpr size_t kQuotedResponseBytesMax = 400;

// Parts of the plain-text 503 responses with which a server turns a request away unserved.
constexpr std::array<absl::string_view, 6> kTurnedAwayTexts = {
    "the server is stopping", "too many requests of this kind", "no thread is available",
    "nothing was written",    "not a member of the cluster",    ", try again\n"};

bool MayChangeStore(const admin::Call& call) {
  if (call.path == "verify") {
    return call.query.contains("accept_files") || call.query.contains("accept_objects");
  }
  return call.method != "GET" && call.path != "cluster/verify" && call.path != "backups/verify";
}

// The title of an HTML page, or else the start of the text.
std::string QuoteResponse(absl::string_view text) {
  if (const size_t title = text.find("<title>"); title != absl::string_view::npos) {
    text.remove_prefix(title + std::size("<title>") - 1);
    text = text.substr(0, text.find('<'));
  }
  text = absl::StripAsciiWhitespace(text).substr(0, kQuotedResponseBytesMax);
  return text.empty() ? "no reason given" : std::string(text);
}

// Gateways have JSON errors too, but not of this shape.
bool HasServerError(const admin::Json& body) {
  const admin::Json error = body.value("error", admin::Json());
  return error.is_object() && error.value("code", admin::Json()).is_string() &&
         error.contains("detail");
}

absl::Status WithAdviceToRepeat(const admin::Call& call, const absl::Status& error) {
  if (!MayChangeStore(call)) return error;
  return storage::WithUnknownOutcome(absl::UnavailableError(
      absl::StrCat(error.message(), "; the command may have taken effect: ",
                   call.request_id.empty() ? "check before you repeat it"
                                           : "repeat it with the same request id")));
}

}  // namespace

absl::StatusOr<admin::Reply> InterpretResponse(const admin::Call& call, int status,
                                               absl::string_view body) {
  absl::StatusOr<admin::Json> json = admin::ParseBoundedJson(body, kAnswerDepthMax);
  // Without a transaction to ask about, the user needs the advice for a lost response.
  if (status == 503 && json.ok() && json->is_object() && HasServerError(*json) &&
      json->value("outcome", admin::Json()) == "unknown" && !json->contains("transaction_id")) {
    const admin::Json message = (*json)["error"].value("message", admin::Json());
    if (message.is_string())
      return WithAdviceToRepeat(call, absl::UnavailableError(message.get<std::string>()));
  }
  if (json.ok() && json->is_object() &&
      (status < 300 || HasServerError(*json) || json->contains("outcome") ||
       (status < 500 && json->contains("error")))) {
    return admin::Reply{status, *std::move(json)};
  }
  const std::string text =
      !json.ok() && absl::StartsWith(body, "{")
          ? absl::StrCat("cannot read the server's response: ", json.status().message())
          : QuoteResponse(body);
  const bool is_turned_away = status == 503 && absl::c_any_of(kTurnedAwayTexts, [&](auto part) {
                                return absl::StrContains(body, part);
                              });
  // 408 and 499 are timeouts of a proxy.
  const bool is_refusal = status >= 300 && status < 499 && status != 408;
  if (!is_refusal && !is_turned_away) {
    return NoReplyError(call, absl::StrCat("HTTP status ", status, ": ", text));
  }
  const absl::StatusCode code = status == 401   ? absl::StatusCode::kUnauthenticated
                                : status == 403 ? absl::StatusCode::kPermissionDenied
                                                : absl::StatusCode::kUnavailable;
  return admin::Reply{status, admin::ErrorReply(absl::Status(code, text)).body};
}

absl::Status NoReplyError(const admin::Call& call, absl::string_view cause) {
  return WithAdviceToRepeat(
      call, call.cancellation.stop_requested()
                ? absl::CancelledError("stopped waiting for the server")
                : absl::UnavailableError(absl::StrCat("no response from the server: ", cause)));
}

bool IsOutcomeUnknown(const absl::Status& error) { return storage::HasUnknownOutcome(error); }

}  // namespace repotxn::cli
