#include "server/daemon/routes/git_stream.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/daemon/base/error_reply.h"
#include "server/daemon/http/http_exchange.h"

namespace repotxn::daemon {
namespace {

// A Git request that fails after its response began still has the HTTP status 200.
void NoteResult(const protocol::Result& result, RequestNotes* notes) {
  notes->lsn = (result.committed() ? result.commit->lsn : result.snapshot_lsn).value();
  notes->detail = std::string(result.status.message());
  const auto refused = std::find_if(result.refs.begin(), result.refs.end(),
                                    [](const protocol::PushedRef& ref) { return !ref.ok(); });
  if (refused != result.refs.end()) {
    notes->detail = absl::StrCat(refused->name, ": ", refused->refusal);
    const bool is_partial = std::any_of(result.refs.begin(), result.refs.end(),
                                        [](const protocol::PushedRef& ref) { return ref.ok(); });
    const bool is_unknown = result.commit && result.commit->outcome == txn::CommitOutcome::kUnknown;
    notes->result = is_unknown ? kResultUnknown : is_partial ? kResultPartial : kResultRefused;
  } else if (!result.refs.empty()) {
    notes->result = kResultCommitted;
  } else if (result.responded && !result.status.ok()) {
    notes->result = "error";
  }
}

}  // namespace

absl::StatusOr<size_t> HttpGitStream::Read(absl::Span<char> buffer) {
  if (body_ == nullptr) return 0;
  return (*body_)(buffer);
}

absl::Status HttpGitStream::Write(absl::string_view bytes) {
  if (!out_.is_started()) {
    if (bytes.size() == length_ && bytes.size() <= kTransferBytes) {
      out_.Reply(200, response_type_, bytes, {{"Cache-Control", "no-cache"}});
      return absl::OkStatus();
    }
    Start();
  }
  return out_.Write(bytes);
}

void HttpGitStream::BeginResponse() {
  // A known length means that the body is ready, so the head can wait and go out with it.
  if (!length_) Start();
}

void HttpGitStream::Start() {
  HeaderList headers = {{"Cache-Control", "no-cache"}};
  if (length_) headers.emplace_back("Content-Length", absl::StrCat(*length_));
  out_.Start(200, response_type_, headers);
}

bool HttpGitStream::SetKeepAlive(absl::string_view packet, absl::Duration interval) {
  out_.FillSilence(packet, interval);
  return true;
}

void HttpGitStream::Finish(const protocol::Result& result) {
  NoteResult(result, &out_.notes());
  if (out_.is_started()) return;
  if (!result.status.ok()) return ReplyTextError(result.status, out_);
  out_.Reply(200, response_type_, "", {{"Cache-Control", "no-cache"}});
}

}  // namespace repotxn::daemon
