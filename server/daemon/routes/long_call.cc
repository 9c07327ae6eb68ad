#include "server/daemon/routes/long_call.h"

#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "server/admin/base/call_stream.h"
#include "server/daemon/base/error_reply.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

constexpr absl::Duration kProgressLinePeriod = absl::Milliseconds(100);
// Short, because a client that has left is noticed only when a write to it fails.
constexpr absl::Duration kKeepAliveLinePeriod = absl::Milliseconds(300);
// A route that has not read for this long may have seen all that it needs of its upload.
constexpr absl::Duration kUploadPause = absl::Seconds(2);

absl::string_view AcceptedStreamType(admin::CallKind kind, const HttpRequest& request) {
  const absl::string_view type =
      kind == admin::CallKind::kDownload ? admin::kDownloadStreamType : admin::kCallStreamType;
  return absl::StrContains(absl::AsciiStrToLower(request.Header("accept")), type) ? type : "";
}

}  // namespace

LongCall::LongCall(admin::CallKind kind, const HttpRequest& request, const BodyReader* body,
                   ResponseWriter* out, const storage::CancellationToken& server_stop)
    : kind_(kind),
      stream_type_(AcceptedStreamType(kind, request)),
      body_(*body),
      out_(*out),
      on_server_stop_(server_stop, [this] { cancellation_.request_stop(); }),
      line_sent_at_(storage::MonotonicNow()),
      upload_active_until_(kind == admin::CallKind::kUpload ? storage::MonotonicNow() + kUploadPause
                                                            : -absl::InfiniteDuration()) {
  // Without a thread, the call runs to its end without keep-alives.
  watcher_.StartIfPossible([this] { Watch(); });
}

void LongCall::Attach(admin::Call* call) {
  call->cancellation = cancellation_.get_token();
  if (!stream_type_.empty()) {
    call->progress = [this](const storage::Progress& progress) { Report(progress); };
  }
  if (kind_ == admin::CallKind::kUpload) {
    call->input = [this](absl::Span<char> buffer) { return Receive(buffer); };
  }
  if (kind_ == admin::CallKind::kDownload) {
    call->output = [this](absl::string_view bytes) { return SendData(bytes); };
    // A write that waits has the mutex, so this does without.
    call->cut_off = [out = &out_] { out->Interrupt(); };
  }
}

bool LongCall::IsLineDue(absl::Duration period) const {
  const absl::Duration now = storage::MonotonicNow();
  return !stream_type_.empty() && now >= upload_active_until_ && now - line_sent_at_ >= period;
}

absl::Status LongCall::Send(absl::string_view bytes) {
  if (!is_started_) {
    // The header keeps nginx from holding back the lines.
    HeaderList headers = {{"Cache-Control", "no-store"}, {"X-Accel-Buffering", "no"}};
    if (kind_ == admin::CallKind::kDownload) {
      // Whoever may push has chosen these bytes, so a browser must never run them.
      headers.insert(headers.end(), {{"X-Content-Type-Options", "nosniff"},
                                     {"Content-Security-Policy", "default-src 'none'; sandbox"},
                                     {"Content-Disposition", "attachment"}});
    }
    out_.Start(200, stream_type_.empty() ? "application/octet-stream" : stream_type_, headers);
    is_started_ = true;
  }
  return bytes.empty() ? absl::OkStatus() : out_.Write(bytes);
}

void LongCall::Report(const storage::Progress& progress) {
  bool is_broken = false;
  {
    const storage::MutexLock lock(&mutex_);
    unsent_ = progress;
    if (!IsLineDue(is_started_ ? kProgressLinePeriod : absl::ZeroDuration())) return;
    unsent_.reset();
    line_sent_at_ = storage::MonotonicNow();
    is_broken = !Send(admin::ProgressStreamLine(progress)).ok();
  }
  if (is_broken) cancellation_.request_stop();
}

absl::StatusOr<size_t> LongCall::Receive(absl::Span<char> buffer) {
  if (cancellation_.stop_requested()) return absl::CancelledError("the upload was cancelled");
  {
    const storage::MutexLock lock(&mutex_);
    upload_active_until_ = absl::InfiniteDuration();
  }
  absl::StatusOr<size_t> size = body_(buffer);
  const storage::MutexLock lock(&mutex_);
  upload_active_until_ =
      size.ok() && *size == 0 ? storage::MonotonicNow() : storage::MonotonicNow() + kUploadPause;
  return size;
}

absl::Status LongCall::SendData(absl::string_view bytes) {
  if (cancellation_.stop_requested()) return absl::CancelledError("the download was cancelled");
  if (bytes.empty()) return absl::OkStatus();
  const storage::MutexLock lock(&mutex_);
  if (!stream_type_.empty()) REPOTXN_RETURN_IF_ERROR(Send(admin::DataStreamLine(bytes.size())));
  return Send(bytes);
}

void LongCall::Watch() {
  bool is_gone = false;
  while (!is_gone && watcher_.Sleep(kProgressLinePeriod)) {
    const storage::MutexLock lock(&mutex_);
    is_gone = out_.client_state() == ClientState::kGone;
    if (is_gone || !IsLineDue(unsent_ ? kProgressLinePeriod : kKeepAliveLinePeriod)) continue;
    const std::string line =
        unsent_ ? admin::ProgressStreamLine(*unsent_) : std::string(admin::kKeepAliveLine);
    unsent_.reset();
    line_sent_at_ = storage::MonotonicNow();
    is_gone = !Send(line).ok();
  }
  // Cancelling runs the callbacks of the store, so it needs the mutex released.
  if (is_gone) cancellation_.request_stop();
}

void LongCall::Finish(const admin::Reply& reply) {
  watcher_.Stop();
  const storage::MutexLock lock(&mutex_);
  // A download may be empty.
  if (!is_started_ && !(kind_ == admin::CallKind::kDownload && reply.ok() && Send("").ok()))
    return ReplyJson(reply, out_);
  // The access log cannot tell a failure from the status, which is 200 by now.
  if (!reply.ok()) out_.notes().result = reply.status >= 500 ? "error" : kResultRefused;
  NoteReply(reply.body, &out_.notes());
  const bool is_whole =
      stream_type_.empty() ? reply.ok() : Send(admin::ReplyStreamLine(reply)).ok();
  if (!is_whole) out_.Abort();
}

}  // namespace repotxn::daemon
