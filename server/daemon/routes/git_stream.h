// Presents an HTTP exchange to protocol::Server.
#ifndef REPOTXN_DAEMON_GIT_STREAM_H_
#define REPOTXN_DAEMON_GIT_STREAM_H_

#include <optional>

#include "protocol/result.h"
#include "protocol/stream.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

class HttpGitStream final : public protocol::Stream {
 public:
  // `body` is null for a GET. The arguments must outlive the stream.
  HttpGitStream(const BodyReader* body, ResponseWriter& out, absl::string_view response_type)
      : body_(body), out_(out), response_type_(response_type) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override;
  absl::Status Write(absl::string_view bytes) override;
  void BeginResponse() override;
  void SetResponseLength(size_t bytes) override { length_ = bytes; }
  bool SetKeepAlive(absl::string_view packet, absl::Duration interval) override;

  // Sends the response if the server has not begun one.
  void Finish(const protocol::Result& result);

 private:
  void Start();

  const BodyReader* const body_;
  ResponseWriter& out_;
  const absl::string_view response_type_;
  std::optional<size_t> length_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_GIT_STREAM_H_
