#include "server/daemon/http/event_loop.h"

#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <cerrno>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/thread.h"
#include "storage/clock.h"
#include "storage/os/descriptor.h"
#include "storage/os/descriptor_caches.h"
#include "storage/os/port_probe.h"
#include "storage/status_macros.h"

namespace repotxn::daemon {
namespace {

namespace asio = boost::asio;
using Tcp = asio::ip::tcp;
using AsioError = boost::system::error_code;

// The kernel lowers it to net.core.somaxconn.
constexpr int kListenBacklog = 16384;
// Lets open connections run during a burst of new ones.
constexpr int kAcceptsAtOnce = 64;
// By default the kernel queues megabytes for a slow client, whose progress then shows too rarely
// to hold off the idle timeout.
constexpr int kUnsentBytesMax = 128 << 10;
constexpr std::chrono::milliseconds kAcceptRetryDelay(20);

std::string AddressText(const asio::ip::address& address) {
  if (address.is_v6() && address.to_v6().is_v4_mapped()) {
    return make_address_v4(asio::ip::v4_mapped, address.to_v6()).to_string();
  }
  return address.to_string();
}

class AsioSocket final : public WatchedSocket {
 public:
  AsioSocket(asio::io_context& io, Tcp::socket socket, std::string peer)
      : io_(io), socket_(std::move(socket)), timer_(io), peer_(std::move(peer)) {}

  int descriptor() const override { return descriptor_; }
  const std::string& peer() const override { return peer_; }
  void OnEvent(std::function<void()> callback) override { events_->callback = std::move(callback); }

  void WakeWhen(http::Wait state) override {
    const bool is_read = state == http::Wait::kReadable;
    if (std::exchange(events_->is_waiting[is_read], true)) return;
    socket_.async_wait(is_read ? Tcp::socket::wait_read : Tcp::socket::wait_write,
                       [events = events_, is_read](const AsioError&) {
                         events->is_waiting[is_read] = false;
                         events->callback();
                       });
  }

  void WakeAt(absl::Duration time) override {
    // A timer that fires too early costs less than moving it at every transfer.
    if (time >= events_->alarm) return;
    events_->alarm = time;
    const absl::Duration delay = time - storage::Clock::System()->Monotonic();
    timer_.expires_after(absl::ToChronoNanoseconds(std::min(delay, absl::Hours(1))));
    timer_.async_wait([events = events_](const AsioError& cancelled) {
      if (cancelled) return;
      events->alarm = absl::InfiniteDuration();
      events->callback();
    });
  }

  std::function<void()> Waker() const override {
    return [&io = io_, events = events_] { asio::post(io, [events] { events->callback(); }); };
  }

  void Close(bool reset) override {
    AsioError ignored;
    if (reset) socket_.set_option(Tcp::socket::linger(true, 0), ignored);
    socket_.close(ignored);
    timer_.cancel();
  }

 private:
  // Shared with pending operations, which may complete after the socket is gone.
  struct Events {
    std::function<void()> callback;
    std::array<bool, 2> is_waiting = {};
    absl::Duration alarm = absl::InfiniteDuration();
  };

  asio::io_context& io_;
  Tcp::socket socket_;
  const int descriptor_ = socket_.native_handle();
  asio::steady_timer timer_;
  const std::string peer_;
  const std::shared_ptr<Events> events_ = std::make_shared<Events>();
};

}  // namespace

class EventLoop::Impl {
 public:
  absl::StatusOr<int> Start(const std::string& host, int port, Listener listener) {
    const std::string failure = absl::StrCat("cannot listen on port ", port, " of ", host);
    if (storage::IsPortInUse(absl::StrCat(host, ":", port))) {
      return absl::UnavailableError(absl::StrCat(failure, ": the address is already in use"));
    }
    AsioError error;
    const auto addresses = Tcp::resolver(io_).resolve(
        host, absl::StrCat(port), Tcp::resolver::passive | Tcp::resolver::numeric_service, error);
    for (const auto& address : addresses) {
      error = Listen(address.endpoint());
      if (!error) break;
    }
    if (error) {
      return absl::UnavailableError(absl::StrCat(
          failure, ": ", error.message(), "; expected a free port on an address of this machine"));
    }
    const int bound_port = acceptor_.local_endpoint().port();
    listener_ = std::move(listener);
    AwaitConnections();
    REPOTXN_RETURN_IF_ERROR(storage::StartThread(&thread_, [this] { io_.run(); }));
    return bound_port;
  }

  void Post(std::function<void()> task) { asio::post(io_, std::move(task)); }

  void Stop(std::function<void()> last_task) {
    Post([this, task = std::move(last_task)] {
      AsioError ignored;
      acceptor_.close(ignored);
      task();
    });
    thread_.join();
  }

 private:
  AsioError Listen(const Tcp::endpoint& endpoint) {
    AsioError error;
    acceptor_.close(error);
    // Asio would create it without SOCK_CLOEXEC.
    const int descriptor =
        ::socket(endpoint.protocol().family(), SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (descriptor < 0) return {errno, boost::system::system_category()};
    if (acceptor_.assign(endpoint.protocol(), descriptor, error)) return error;
    const int on = 1;
    const int off = 0;
    setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    setsockopt(descriptor, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
    // Accepted sockets inherit these.
    setsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(descriptor, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kUnsentBytesMax, sizeof(int));
    if (!acceptor_.bind(endpoint, error)) acceptor_.listen(kListenBacklog, error);
    return error;
  }

  void AwaitConnections() {
    acceptor_.async_wait(Tcp::acceptor::wait_read, [this](const AsioError&) { Accept(); });
  }

  void Accept() {
    if (!acceptor_.is_open()) return;
    for (int i = 0; i < kAcceptsAtOnce; ++i) {
      Tcp::endpoint peer;
      auto size = static_cast<socklen_t>(peer.capacity());
      storage::OwnedDescriptor accepted(
          accept4(acceptor_.native_handle(), peer.data(), &size, SOCK_CLOEXEC | SOCK_NONBLOCK));
      if (!accepted.is_open()) {
        if (errno == EAGAIN) break;
        if (errno == ECONNABORTED || errno == EINTR) continue;
        // accept() fails in this way even if nobody is waiting, which is known only at first.
        if (errno == EMFILE &&
            (i > 0 || storage::FreeDescriptorsAfter(EMFILE) || listener_.release_descriptor()))
          break;
        retry_timer_.expires_after(kAcceptRetryDelay);
        retry_timer_.async_wait([this](const AsioError&) {
          if (acceptor_.is_open()) AwaitConnections();
        });
        return;
      }
      Tcp::socket socket(io_);
      AsioError error;
      if (socket.assign(peer.protocol(), accepted.get(), error)) continue;
      accepted.Release();
      listener_.accept(
          std::make_unique<AsioSocket>(io_, std::move(socket), AddressText(peer.address())));
    }
    AwaitConnections();
  }

  asio::io_context io_{1};
  Tcp::acceptor acceptor_{io_};
  asio::steady_timer retry_timer_{io_};
  Listener listener_;
  std::thread thread_;
};

EventLoop::EventLoop() : impl_(std::make_unique<Impl>()) {}
EventLoop::~EventLoop() = default;

absl::StatusOr<int> EventLoop::Start(const std::string& host, int port, Listener listener) {
  return impl_->Start(host, port, std::move(listener));
}
void EventLoop::Post(std::function<void()> task) { impl_->Post(std::move(task)); }
void EventLoop::Stop(std::function<void()> last_task) { impl_->Stop(std::move(last_task)); }

}  // namespace repotxn::daemon
