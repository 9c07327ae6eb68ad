#include "daemon/git_stream.h"

#include "daemon/error_reply.h"

namespace repotxn::daemon {

absl::StatusOr<size_t> HttpGitStream::Read(absl::Span<char> buffer) {
  if (body_ == nullptr) return 0;
  return (*body_)(buffer);
}

void HttpGitStream::BeginResponse() {
  out_.Start(200, response_type_, {{"Cache-Control", "no-cache"}});
}

bool HttpGitStream::SetKeepAlive(absl::string_view packet, absl::Duration interval) {
  out_.FillSilence(packet, interval);
  return true;
}

void HttpGitStream::Finish(const protocol::Result& result) {
  if (result.responded) return;
  if (!result.status.ok()) return ReplyTextError(result.status, out_);
  out_.Reply(200, response_type_, "", {{"Cache-Control", "no-cache"}});
}

}  // namespace repotxn::daemon
