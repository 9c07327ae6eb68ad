// What it takes to try one read on several nodes: a body that can be read again, and a response
// that is withheld if it is a failure. Not thread-safe.
#ifndef REPOTXN_DAEMON_READ_ATTEMPT_H_
#define REPOTXN_DAEMON_READ_ATTEMPT_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "server/daemon/http/http_message.h"

namespace repotxn::daemon {

class ReplayableBody {
 public:
  // `source` must outlive it. Readers fail with kResourceExhausted once more than `bytes_max` bytes
  // have been read.
  ReplayableBody(const BodyReader* source, size_t bytes_max)
      : source_(source), bytes_max_(bytes_max) {}

  // Reads from the start. Must not outlive this object.
  BodyReader NewReader();

 private:
  const BodyReader* const source_;
  const size_t bytes_max_;
  std::string bytes_;
  absl::Status error_;
  bool is_complete_ = false;
};

// Passes a response on as soon as its start shows that it is no failure.
class HeldResponse final : public ResponseFilter {
 public:
  enum class Failure : uint8_t {
    kNone,
    // `git upload-pack` does not serve a wanted object.
    kUnknownWant,
    // Status 400, which is also what a repository that Git cannot read gives.
    kBadRequest,
    // Status 500 or above, or the response was cut off before anything was passed on.
    kServerError,
  };

  // With `awaits_end`, the first 64 KiB are withheld whatever they are.
  explicit HeldResponse(ResponseWriter* out, bool awaits_end = false)
      : ResponseFilter(out), awaits_end_(awaits_end) {}

  void Start(int status, absl::string_view content_type, const HeaderList& headers) override;
  absl::Status Write(absl::string_view bytes) override;
  void Reply(int status, absl::string_view content_type, absl::string_view body,
             const HeaderList& headers) override;
  bool is_started() const override { return status_ != 0; }
  void Abort() override;

  // After the end of the response. Unless kNone, nothing was passed on.
  Failure failure() const;
  // After the end of the response: passes on what was withheld.
  void Release();

 private:
  void Hold(int status, absl::string_view content_type, const HeaderList& headers);
  absl::Status BeginPassing();

  const bool awaits_end_;
  int status_ = 0;
  std::string content_type_;
  HeaderList headers_;
  std::string body_;
  bool is_streamed_ = false;
  bool is_passing_ = false;
  bool is_aborted_ = false;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_READ_ATTEMPT_H_
