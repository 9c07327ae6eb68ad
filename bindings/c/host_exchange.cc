#include "bindings/c/host_exchange.h"

#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "bindings/c/handles.h"
#include "bindings/c/results.h"
#include "server/http/url.h"
#include "storage/status_macros.h"

struct repotxn_forward {
  const repotxn::daemon::HostCall& call;
  bool has_read = false;
  bool is_started = false;
  std::optional<std::stop_callback<std::function<void()>>> on_stop = {};
};

namespace repotxn::capi {
namespace {

// The names become lower case.
daemon::HeaderList HeadersOf(Input& in, repotxn_strings given) {
  const std::vector<std::string> texts = in.Strings("headers", given);
  in.Expect(texts.size() % 2 == 0, "headers", "a value after each name");
  daemon::HeaderList headers;
  for (size_t i = 1; i < texts.size(); i += 2)
    headers.emplace_back(absl::AsciiStrToLower(texts[i - 1]), texts[i]);
  return headers;
}

}  // namespace

#if REPOTXN_DAEMON
namespace {

repotxn_strings HeaderStrings(Output& out, const daemon::HeaderList& headers) {
  std::vector<std::string> texts;
  for (const auto& [name, value] : headers) texts.insert(texts.end(), {name, value});
  return out.Strings(texts);
}

}  // namespace

HostExchange::HostExchange(const repotxn_request& given, Input& in)
    : http_(in.Sized("http", given.http)),
      context_(given.context),
      write_(SinkOf(given.write, given.context)),
      on_cancel_(repotxn_cancel::TokenOf(given.cancel), [this] { Cancel(); }),
      hosted_{std::bind_front(&HostExchange::Send, this), cancellation_.get_token(), given.context,
              in.Strings("hidden refs", given.hidden_refs)} {
  in.Expect(given.read != nullptr && given.write != nullptr && http_.start != nullptr &&
                http_.cut_off != nullptr && http_.send != nullptr,
            "request", "the callbacks read and write, and those of http");
  request_.method = in.Text("method", http_.method);
  request_.raw_target = in.Text("target", http_.target);
  http::Target target = http::DecodeTarget(request_.raw_target);
  request_.path = std::move(target.path);
  request_.query = std::move(target.query);
  for (const auto& [name, value] : HeadersOf(in, http_.headers)) {
    const auto [known, is_new] = request_.headers.emplace(name, value);
    if (!is_new) absl::StrAppend(&known->second, name == "cookie" ? "; " : ", ", value);
  }
  request_.peer = in.Text("origin", given.origin);
  request_.has_body = http_.has_body;
  request_.deadline = absl::Now() + in.Timeout(given.timeout_ms);
  request_.hosted = &hosted_;
}

void HostExchange::Start(int status, absl::string_view content_type,
                         const daemon::HeaderList& headers) {
  REPOTXN_DCHECK(!is_started_);
  is_started_ = true;
  daemon::HeaderList all = headers;
  if (!content_type.empty()) all.emplace_back("Content-Type", content_type);
  Output out;
  http_.start(context_, status, HeaderStrings(out, all));
}

daemon::ClientState HostExchange::client_state() {
  const bool is_over = cancellation_.stop_requested() || absl::Now() >= request_.deadline;
  return is_over ? daemon::ClientState::kGone : daemon::ClientState::kWaiting;
}

absl::Status HostExchange::Send(const daemon::HostCall& call, bool* is_unreachable) const {
  Output out;
  const repotxn_forward_info info{Borrow(call.url), Borrow(call.method), Borrow(call.target),
                                  HeaderStrings(out, call.headers), call.body != nullptr};
  repotxn_forward forward{call};
  absl::Status sent = TakeError(http_.send(context_, &forward, &info, is_unreachable));
  // No node acts on a request without its body, and a body cannot be read twice.
  if (info.has_body) *is_unreachable = !forward.has_read;
  if (!forward.is_started) sent.Update(absl::UnavailableError("the node gave no response"));
  return sent;
}
#endif

extern "C" repotxn_error* repotxn_forward_on_stop(repotxn_forward* forward,
                                                  void (*stop)(void* context), void* context) {
  return Call({{"forward", forward}, {"stop", stop}}, [&] {
    forward->on_stop.emplace(forward->call.cancellation, [stop, context] { stop(context); });
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_forward_read(repotxn_forward* forward, char* buffer,
                                               size_t capacity, size_t* length) {
  return Call({{"forward", forward}, {"buffer", buffer}, {"length", length}},
              [&]() -> absl::Status {
                *length = 0;
                if (!forward->call.body) return absl::OkStatus();
                forward->has_read = true;
                REPOTXN_ASSIGN_OR_RETURN(*length, forward->call.body({buffer, capacity}));
                return absl::OkStatus();
              });
}

extern "C" repotxn_error* repotxn_forward_start(repotxn_forward* forward, int32_t status,
                                                repotxn_strings headers) {
  return Call({{"forward", forward}}, [&] {
    Input in;
    const daemon::HeaderList list = HeadersOf(in, headers);
    in.Expect(!forward->is_started && status >= 200 && status <= 599, "response",
              "one head, with a status from 200 to 599");
    REPOTXN_RETURN_IF_ERROR(in.status());
    REPOTXN_RETURN_IF_ERROR(forward->call.start(status, list));
    forward->is_started = true;
    return absl::OkStatus();
  });
}

extern "C" repotxn_error* repotxn_forward_write(repotxn_forward* forward, repotxn_bytes bytes) {
  return Call({{"forward", forward}, {"bytes", bytes}}, [&] {
    if (forward->is_started) return forward->call.write(View(bytes));
    return absl::InvalidArgumentError("invalid response: expected its head before its body");
  });
}

}  // namespace repotxn::capi
