#include "protocol/server.h"

#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/time/clock.h"
#include "protocol/fetch/upload_pack.h"
#include "protocol/session/receive_pack.h"
#include "protocol/session/request_check.h"
#include "protocol/wire/host_calls.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::protocol {
namespace {

absl::Status CheckStillWanted(const Request& request) {
  if (request.cancellation.stop_requested())
    return absl::CancelledError("the request was cancelled");
  if (absl::Now() < request.deadline) return absl::OkStatus();
  return absl::DeadlineExceededError("the request did not finish before its deadline");
}

// Wraps the caller's stream: begins the response once, stops reading at the deadline, and writes
// nothing after a failed write, which may have cut a packet. After an exception it calls nothing.
class SessionStream final : public Stream {
 public:
  SessionStream(Stream& stream, const Request& request) : stream_(stream), request_(request) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override {
    REPOTXN_RETURN_IF_ERROR(CheckStillWanted(request_));
    absl::StatusOr<size_t> size;
    REPOTXN_RETURN_IF_ERROR(Call("Stream::Read", [&] { size = stream_.Read(buffer); }));
    return size;
  }
  absl::Status Write(absl::string_view bytes) override {
    BeginResponse();
    REPOTXN_RETURN_IF_ERROR(write_status_);
    REPOTXN_RETURN_IF_ERROR(Call("Stream::Write", [&] { write_status_ = stream_.Write(bytes); }));
    return write_status_;
  }
  void BeginResponse() override {
    if (!thrown_.ok() || std::exchange(responded_, true)) return;
    Notify("Stream::BeginResponse", [&] { stream_.BeginResponse(); });
  }
  bool SetKeepAlive(absl::string_view packet, absl::Duration interval) override {
    bool has_timer = false;
    Notify("Stream::SetKeepAlive", [&] { has_timer = stream_.SetKeepAlive(packet, interval); });
    return has_timer;
  }
  void SetResponseLength(size_t bytes) override {
    Notify("Stream::SetResponseLength", [&] { stream_.SetResponseLength(bytes); });
  }

  Result Finish(Result result) const {
    result.responded = responded_;
    result.status.Update(thrown_);
    return result;
  }

 private:
  // For a method that has no error to return. The next read or write reports its exception.
  void Notify(absl::string_view name, absl::FunctionRef<void()> method) {
    if (!thrown_.ok()) return;
    thrown_ = CallHost(name, [&] {
      method();
      return absl::OkStatus();
    });
  }
  absl::Status Call(absl::string_view name, absl::FunctionRef<void()> method) {
    Notify(name, method);
    return thrown_;
  }

  Stream& stream_;
  const Request& request_;
  absl::Status write_status_;
  absl::Status thrown_;
  bool responded_ = false;
};

}  // namespace

Server::Server(txn::Store* store, const ServerOptions& options)
    : store_(store),
      authorize_(options.authorize),
      allows_anonymous_pushes_(options.push.allows_anonymous),
      allows_stale_reads_(options.fetch.allows_stale_reads),
      receive_pack_(std::make_unique<ReceivePack>(store, options.push)),
      upload_pack_(std::make_unique<UploadPack>(
          store, options.clock != nullptr ? options.clock : storage::Clock::System(),
          options.fetch)) {}

Server::~Server() = default;

absl::Status Server::Admit(const Request& request) const {
  if (request.path.text().empty()) {
    return absl::InvalidArgumentError("invalid request: expected a repository path");
  }
  REPOTXN_RETURN_IF_ERROR(CheckStillWanted(request));
  REPOTXN_RETURN_IF_ERROR(CheckHostAdditions(request));
  if (authorize_) {
    REPOTXN_RETURN_IF_ERROR(
        CallHost("the authorize callback", [&] { return authorize_(request); }));
  } else if (request.service == Service::kReceivePack && request.actor.empty() &&
             !allows_anonymous_pushes_) {
    return absl::PermissionDeniedError(
        "this server takes no anonymous pushes: expected its host to name the actor, authorize "
        "requests, or allow anonymous pushes");
  }
  // The answers to a push are confirmed in its session.
  if (request.service == Service::kReceivePack || allows_stale_reads_) return absl::OkStatus();
  return txn::CatchUpForRead(*store_, request.deadline, request.cancellation);
}

Result Server::Serve(const Request& request, Stream& stream) {
  SessionStream session(stream, request);
  if (const absl::Status status = Admit(request); !status.ok()) {
    return session.Finish({SendError(status, session)});
  }
  return session.Finish(request.service == Service::kReceivePack
                            ? receive_pack_->Serve(request, session)
                            : upload_pack_->Serve(request, session));
}

Result Server::Advertise(const Request& request, Stream& stream) {
  if (const absl::Status status = Admit(request); !status.ok()) return {status};
  SessionStream session(stream, request);
  return session.Finish(request.service == Service::kReceivePack
                            ? receive_pack_->Advertise(request, session)
                            : upload_pack_->Advertise(request, session));
}

Result Server::ServeStateless(const Request& request, Stream& stream) {
  if (const absl::Status status = Admit(request); !status.ok()) return {status};
  SessionStream session(stream, request);
  return session.Finish(request.service == Service::kReceivePack
                            ? receive_pack_->ServeStateless(request, session)
                            : upload_pack_->ServeStateless(request, session));
}

FetchMetrics Server::Metrics() const { return upload_pack_->Metrics(); }

void Server::Shutdown() {
  receive_pack_->Shutdown();
  upload_pack_->Shutdown();
}

}  // namespace repotxn::protocol
