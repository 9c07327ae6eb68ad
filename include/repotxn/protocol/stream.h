// The byte streams that a protocol::Server reads from and writes to.
#ifndef REPOTXN_PROTOCOL_STREAM_H_
#define REPOTXN_PROTOCOL_STREAM_H_

#include <cstddef>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"

namespace repotxn::protocol {

// A connection to a Git client, or the bodies of one request and its response.
//
// The server makes one call at a time, though not always from the same thread, and none after it
// has returned. It cannot interrupt a call, so give blocking calls a timeout. Methods must not call
// the store. If one throws, the session fails with kInternal and the stream is not called again.
class Stream {
 public:
  virtual ~Stream() = default;

  // Waits for at least one byte and returns how many it put in `buffer`, or 0 at the end of the
  // input. Must not wait for `buffer` to fill.
  virtual absl::StatusOr<size_t> Read(absl::Span<char> buffer) = 0;

  // Sends all of `bytes`. On a stateful connection they must not stay in a buffer.
  virtual absl::Status Write(absl::string_view bytes) = 0;

  // Called at most once, before the first Write(). An HTTP server sends its 200 header here.
  virtual void BeginResponse() {}

  // A transport with its own timer can return true and send `packet` between writes after each
  // `interval` of silence, until it is given an empty one. Otherwise the server uses a thread.
  virtual bool SetKeepAlive(absl::string_view /*packet*/, absl::Duration /*interval*/) {
    return false;
  }

  // Called before BeginResponse() if the length of a stateless response is known. An HTTP server
  // that sends it as Content-Length must close the connection if fewer bytes follow.
  virtual void SetResponseLength(size_t /*bytes*/) {}
};

// A stream over a socket (pass it twice) or two pipes, blocking or not. It does not close the
// descriptors or change their flags, and never raises SIGPIPE.
//
// A call fails with kDeadlineExceeded if the peer makes no progress for `idle_timeout`.
class DescriptorStream final : public Stream {
 public:
  DescriptorStream(int input, int output, absl::Duration idle_timeout = absl::Minutes(10))
      : input_(input), output_(output), idle_timeout_(idle_timeout) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override;
  absl::Status Write(absl::string_view bytes) override;

 private:
  const int input_;
  const int output_;
  const absl::Duration idle_timeout_;
};

// Reads from a string and collects the output in memory, which for a clone is the whole pack.
class StringStream final : public Stream {
 public:
  explicit StringStream(std::string input = "") : input_(std::move(input)) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override;
  absl::Status Write(absl::string_view bytes) override;
  const std::string& output() const { return output_; }

 private:
  const std::string input_;
  size_t offset_ = 0;
  std::string output_;
};

// Refuses a stateful connection: Git prints "remote error: " and the message. Returns `error`,
// whether or not the client is still there.
absl::Status SendError(absl::Status error, Stream& stream);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_STREAM_H_
