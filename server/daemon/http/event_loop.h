// A thread that waits for sockets and timers, on Boost.Asio. Only event_loop.cc includes Asio,
// which is slow to compile.
#ifndef REPOTXN_DAEMON_EVENT_LOOP_H_
#define REPOTXN_DAEMON_EVENT_LOOP_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/http/channel.h"

namespace repotxn::daemon {

// A connected socket with one timer. Used on the loop only, unless a method says otherwise.
class WatchedSocket {
 public:
  virtual ~WatchedSocket() = default;

  virtual int descriptor() const = 0;
  virtual const std::string& peer() const = 0;

  // Sets what the calls below trigger. It may be called more often than was asked for, and also
  // after the socket is destroyed.
  virtual void OnEvent(std::function<void()> callback) = 0;
  virtual void WakeWhen(http::Wait state) = 0;
  // `time` is on storage::Clock::Monotonic(). An earlier request stays in force.
  virtual void WakeAt(absl::Duration time) = 0;
  // Returns a function that triggers the callback. Any thread may call it while the loop exists.
  virtual std::function<void()> Waker() const = 0;

  // With `reset`, the peer sees an error instead of the end of the input.
  virtual void Close(bool reset) = 0;
};

class EventLoop {
 public:
  struct Listener {
    // Takes a new connection.
    std::function<void(std::unique_ptr<WatchedSocket>)> accept;
    // Called when the process is out of descriptors. Returns whether it released one.
    std::function<bool()> release_descriptor;
  };

  EventLoop();
  // All sockets must have been destroyed.
  ~EventLoop();

  // Listens and starts the thread. Returns the port, or kUnavailable if the address cannot be used.
  absl::StatusOr<int> Start(const std::string& host, int port, Listener listener);
  // Runs `task` on the loop. Thread-safe.
  void Post(std::function<void()> task);
  // Closes the listening socket, runs `last_task`, which must close the others, and joins the
  // thread once it has no work left. Call it once, after a successful Start(), and not on the loop.
  void Stop(std::function<void()> last_task);

 private:
  class Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_EVENT_LOOP_H_
