#include "protocol/server.h"

#include <utility>

#include "absl/time/clock.h"
#include "protocol/fetch/upload_pack.h"
#include "protocol/session/receive_pack.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

absl::Status CheckDeadline(absl::Time deadline) {
  if (absl::Now() < deadline) return absl::OkStatus();
  return absl::DeadlineExceededError("the request did not finish before its deadline");
}

// Wraps the caller's stream: begins the response once, stops reading at the deadline, and writes
// nothing after a failed write, which may have cut a packet.
class SessionStream final : public Stream {
 public:
  SessionStream(Stream& stream, absl::Time deadline) : stream_(stream), deadline_(deadline) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override {
    REPOTXN_RETURN_IF_ERROR(CheckDeadline(deadline_));
    return stream_.Read(buffer);
  }
  absl::Status Write(absl::string_view bytes) override {
    BeginResponse();
    if (write_status_.ok()) write_status_ = stream_.Write(bytes);
    return write_status_;
  }
  void BeginResponse() override {
    if (!std::exchange(responded_, true)) stream_.BeginResponse();
  }
  bool SetKeepAlive(absl::string_view packet, absl::Duration interval) override {
    return stream_.SetKeepAlive(packet, interval);
  }
  void SetResponseLength(size_t bytes) override { stream_.SetResponseLength(bytes); }

  Result Finish(Result result) const {
    result.responded = responded_;
    return result;
  }

 private:
  Stream& stream_;
  const absl::Time deadline_;
  absl::Status write_status_;
  bool responded_ = false;
};

}  // namespace

Server::Server(txn::Store* store, const ServerOptions& options)
    : authorize_(options.authorize),
      receive_pack_(std::make_unique<ReceivePack>(store, options.push)),
      upload_pack_(std::make_unique<UploadPack>(
          store, options.clock != nullptr ? options.clock : storage::Clock::System(),
          options.fetch)) {}

Server::~Server() = default;

absl::Status Server::Admit(const Request& request) const {
  if (request.path.text().empty()) {
    return absl::InvalidArgumentError("invalid request: expected a repository path");
  }
  REPOTXN_RETURN_IF_ERROR(CheckDeadline(request.deadline));
  return authorize_ ? authorize_(request) : absl::OkStatus();
}

Result Server::Serve(const Request& request, Stream& stream) {
  SessionStream session(stream, request.deadline);
  if (const absl::Status status = Admit(request); !status.ok()) {
    return session.Finish({SendError(status, session)});
  }
  return session.Finish(request.service == Service::kReceivePack
                            ? receive_pack_->Serve(request, session)
                            : upload_pack_->Serve(request, session));
}

Result Server::Advertise(const Request& request, Stream& stream) {
  if (const absl::Status status = Admit(request); !status.ok()) return {status};
  SessionStream session(stream, request.deadline);
  return session.Finish(request.service == Service::kReceivePack
                            ? receive_pack_->Advertise(request, session)
                            : upload_pack_->Advertise(request, session));
}

Result Server::ServeStateless(const Request& request, Stream& stream) {
  if (const absl::Status status = Admit(request); !status.ok()) return {status};
  SessionStream session(stream, request.deadline);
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
