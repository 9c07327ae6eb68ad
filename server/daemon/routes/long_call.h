// Connects a long call, an upload or a download to its HTTP exchange.
//
// If the client accepts a stream (server/admin/base/call_stream.h), the response becomes one as
// soon as there is progress, data or a silence to bridge. Otherwise the reply is plain JSON, and a
// download is its bare bytes, cut off if the call fails. The call is cancelled when the client is
// gone or the server stops.
//
// The callbacks that it installs are thread-safe.
#ifndef REPOTXN_DAEMON_LONG_CALL_H_
#define REPOTXN_DAEMON_LONG_CALL_H_

#include <cstddef>
#include <functional>
#include <optional>
#include <stop_token>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "server/admin/base/call.h"
#include "server/admin/routes/admin_api.h"
#include "server/daemon/http/http_message.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/wait_limit.h"

namespace repotxn::daemon {

class LongCall {
 public:
  // `body` and `out` must outlive it, and nothing else may use them meanwhile.
  LongCall(admin::CallKind kind, const HttpRequest& request, const BodyReader* body,
           ResponseWriter* out, const storage::CancellationToken& server_stop);

  // Sets the callbacks and the cancellation of `call`, which must not use them after Finish().
  void Attach(admin::Call* call);
  // Ends the response. Call it once.
  void Finish(const admin::Reply& reply) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void Report(const storage::Progress& progress) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<size_t> Receive(absl::Span<char> buffer) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status SendData(absl::string_view bytes) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Send(absl::string_view bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Whether the stream may get a line, given that it should get one every `period`.
  bool IsLineDue(absl::Duration period) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Bridges silences, and notices when the client is gone.
  void Watch() ABSL_LOCKS_EXCLUDED(mutex_);

  const admin::CallKind kind_;
  const absl::string_view stream_type_;  // Empty if the client accepts no stream.
  const BodyReader& body_;
  ResponseWriter& out_;
  storage::CancellationSource cancellation_;
  const std::stop_callback<std::function<void()>> on_server_stop_;

  storage::Mutex mutex_{storage::MutexRank::kLifecycle};
  bool is_started_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<storage::Progress> unsent_ ABSL_GUARDED_BY(mutex_);
  absl::Duration line_sent_at_ ABSL_GUARDED_BY(mutex_);
  // While an upload is being read no stream begins, so that a refusal can still end it early.
  absl::Duration upload_active_until_ ABSL_GUARDED_BY(mutex_);
  storage::Worker watcher_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_LONG_CALL_H_
