#include "server/daemon/http/http_server.h"

#include <algorithm>
#include <csignal>
#include <utility>

#include "server/daemon/http/connection_table.h"
#include "server/daemon/http/event_loop.h"
#include "server/daemon/http/http_connection.h"
#include "server/daemon/http/http_dispatcher.h"
#include "server/daemon/http/injected_request.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

// Of all incomplete request heads and TLS handshakes together; about 2,000 of the latter.
constexpr size_t kIncompleteHeadBytesMax = 96 << 20;

}  // namespace

class HttpServer::Impl {
 public:
  Impl(const HttpServerOptions& options, HttpHandler handler)
      : options_(options),
        tls_(options.tls),
        dispatcher_(&options_, std::move(handler),
                    [this](std::function<void()> task) { loop_.Post(std::move(task)); }),
        connections_(std::min<int64_t>(options.open_connections_max, storage::DescriptorsMax() * 3 / 4),
                     kIncompleteHeadBytesMax) {}

  absl::Status Start() {
    // A closed standard error must not end the server.
    static_cast<void>(std::signal(SIGPIPE, SIG_IGN));
    REPOTXN_ASSIGN_OR_RETURN(
        port_, loop_.Start(options_.host, options_.port,
                           {.accept = [this](std::unique_ptr<WatchedSocket> socket) { Accept(std::move(socket)); },
                            .release_descriptor = [this] { return connections_.CloseOldestIdle(); }}));
    return absl::OkStatus();
  }

  bool Stop(absl::Duration grace) {
    if (is_stopped_.exchange(true)) return true;
    // New requests get 503 while the running ones end.
    const bool was_graceful = dispatcher_.Stop(grace);
    if (options_.end_injected) options_.end_injected();
    loop_.Stop([this] { connections_.CloseAll(); });
    return was_graceful;
  }

  int port() const { return port_; }

  absl::Status Inject(HttpRequest request, const BodyReader& body, ResponseWriter& out, Heartbeat heartbeat) {
    const auto post = [this](std::function<void()> task) { loop_.Post(std::move(task)); };
    return InjectedRequest(&options_, &dispatcher_, post, std::move(heartbeat)).Run(std::move(request), body, out);
  }

  HttpServerStats Stats() const {
    HttpServerStats stats = {.open_connections = connections_.size(), .dropped_connections = connections_.dropped()};
    dispatcher_.AddStats(&stats);
    return stats;
  }

  void SetTls(http::TlsContext::Shared tls) {
    const storage::MutexLock lock(&tls_mutex_);
    tls_ = std::move(tls);
  }

 private:
  void Accept(std::unique_ptr<WatchedSocket> socket) {
    if (connections_.IsFull() && !connections_.CloseOldestIdle()) return socket->Close(/*reset=*/true);
    const auto connection =
        std::make_shared<HttpConnection>(std::move(socket), tls().get(), &options_, &dispatcher_, &connections_);
    connections_.Add(connection);
    connection->Start();
  }

  http::TlsContext::Shared tls() {
    const storage::MutexLock lock(&tls_mutex_);
    return tls_;
  }

  const HttpServerOptions options_;
  storage::Mutex tls_mutex_{storage::MutexRank::kLeaf};
  http::TlsContext::Shared tls_ ABSL_GUARDED_BY(tls_mutex_);
  // Before the objects that hold its sockets and post to it.
  EventLoop loop_;
  HttpDispatcher dispatcher_;
  ConnectionTable connections_;
  int port_ = 0;
  std::atomic<bool> is_stopped_{false};
};

HttpServer::HttpServer(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
HttpServer::~HttpServer() { Stop(absl::ZeroDuration()); }

absl::StatusOr<std::unique_ptr<HttpServer>> HttpServer::Start(const HttpServerOptions& options,
                                                              HttpHandler handler) {
  auto impl = std::make_unique<Impl>(options, std::move(handler));
  absl::Status status = impl->Start();
  if (!status.ok()) return status;
  return std::unique_ptr<HttpServer>(new HttpServer(std::move(impl)));
}

int HttpServer::port() const { return impl_->port(); }
HttpServerStats HttpServer::Stats() const { return impl_->Stats(); }
absl::Status HttpServer::Inject(HttpRequest request, const BodyReader& body, ResponseWriter& out, Heartbeat heartbeat) {
  return impl_->Inject(std::move(request), body, out, std::move(heartbeat));
}
void HttpServer::SetTls(http::TlsContext::Shared tls) { impl_->SetTls(std::move(tls)); }
bool HttpServer::Stop(absl::Duration grace) { return impl_->Stop(grace); }

}  // namespace repotxn::daemon
