#include "server/daemon/cluster/read_attempt.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"

namespace repotxn::daemon {
namespace {

// It follows the four digits of a packet's length.
constexpr absl::string_view kUnknownWantError = "ERR upload-pack: not our ref";
constexpr size_t kPacketLengthDigits = 4;
constexpr size_t kHeldBytesMax = 64 << 10;

absl::string_view FirstPacketText(absl::string_view body) {
  return body.substr(std::min(body.size(), kPacketLengthDigits));
}

}  // namespace

BodyReader ReplayableBody::NewReader() {
  return [this, offset = size_t{0}](absl::Span<char> buffer) mutable -> absl::StatusOr<size_t> {
    if (offset < bytes_.size()) {
      const size_t size = bytes_.copy(buffer.data(), buffer.size(), offset);
      offset += size;
      return size;
    }
    if (bytes_.size() > bytes_max_) return absl::ResourceExhaustedError("the body is too large");
    if (!error_.ok()) return error_;
    if (is_complete_) return 0;
    absl::StatusOr<size_t> size = (*source_)(buffer);
    error_ = size.status();
    is_complete_ = size.ok() && *size == 0;
    bytes_.append(buffer.data(), size.value_or(0));
    offset = bytes_.size();
    return size;
  };
}

void HeldResponse::Hold(int status, absl::string_view content_type, const HeaderList& headers) {
  status_ = status;
  content_type_ = std::string(content_type);
  headers_ = headers;
}

void HeldResponse::Start(int status, absl::string_view content_type, const HeaderList& headers) {
  Hold(status, content_type, headers);
  is_streamed_ = true;
}

absl::Status HeldResponse::Write(absl::string_view bytes) {
  if (is_passing_) return ResponseFilter::Write(bytes);
  absl::StrAppend(&body_, bytes);
  const bool may_fail = awaits_end_ || failure() != Failure::kNone ||
                        absl::StartsWith(kUnknownWantError, FirstPacketText(body_));
  return may_fail && body_.size() <= kHeldBytesMax ? absl::OkStatus() : BeginPassing();
}

void HeldResponse::Reply(int status, absl::string_view content_type, absl::string_view body,
                         const HeaderList& headers) {
  Hold(status, content_type, headers);
  body_ = std::string(body);
  if (failure() == Failure::kNone) Release();
}

void HeldResponse::Abort() {
  is_aborted_ = true;
  if (is_passing_) ResponseFilter::Abort();
}

HeldResponse::Failure HeldResponse::failure() const {
  if (is_passing_) return Failure::kNone;
  if (is_aborted_ || status_ == 0 || status_ >= 500) return Failure::kServerError;
  if (status_ == 400) return Failure::kBadRequest;
  return absl::StartsWith(FirstPacketText(body_), kUnknownWantError) ? Failure::kUnknownWant
                                                                     : Failure::kNone;
}

absl::Status HeldResponse::BeginPassing() {
  is_passing_ = true;
  ResponseFilter::Start(status_, content_type_, headers_);
  return ResponseFilter::Write(std::exchange(body_, {}));
}

void HeldResponse::Release() {
  if (is_passing_ || status_ == 0) return;
  if (is_aborted_ || is_streamed_) {
    if (const absl::Status sent = BeginPassing(); !sent.ok() && notes().detail.empty()) {
      notes().detail = std::string(sent.message());
    }
    if (is_aborted_) ResponseFilter::Abort();
    return;
  }
  is_passing_ = true;
  ResponseFilter::Reply(status_, content_type_, body_, headers_);
}

}  // namespace repotxn::daemon
