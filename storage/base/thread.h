// The one way to start a thread. That fails under a limit on tasks, such as a container's, and must
// then refuse some work instead of ending the process. Thread-safe.
#ifndef REPOTXN_STORAGE_BASE_THREAD_H_
#define REPOTXN_STORAGE_BASE_THREAD_H_

#include <cstdint>
#include <future>
#include <system_error>
#include <thread>
#include <type_traits>
#include <utility>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::storage {

// Counts a thread or child process that could not be started. Returns kResourceExhausted with
// EAGAIN.
absl::Status NoteFailedStart(absl::string_view what = "a thread");

// Runs `body` on `thread`, a std::thread or std::jthread that is not running.
template <typename Thread, typename Body>
absl::Status StartThread(Thread* thread, Body&& body) {
  try {
    *thread = Thread(std::forward<Body>(body));
  } catch (const std::system_error&) {
    return NoteFailedStart();
  }
  return absl::OkStatus();
}

// The same for one more of `threads`, which stay as they were after an error.
template <typename Threads, typename Body>
absl::Status AddThread(Threads* threads, Body&& body) {
  absl::Status started = StartThread(&threads->emplace_back(), std::forward<Body>(body));
  if (!started.ok()) threads->pop_back();
  return started;
}

// The same for a body with a result. The destructor of the future waits for it.
template <typename Body>
absl::StatusOr<std::future<std::invoke_result_t<Body>>> StartTask(
    Body body, std::launch policy = std::launch::async) {
  try {
    return std::async(policy, std::move(body));
  } catch (const std::system_error&) {
    return NoteFailedStart();
  }
}

// For work that is only faster on a thread of its own. Without one, get() does it.
template <typename Body>
std::future<std::invoke_result_t<Body>> StartOrDefer(const Body& body) {
  auto started = StartTask(body);
  return started.ok() ? *std::move(started) : std::async(std::launch::deferred, body);
}

// Fails unless `count` more threads can run at once.
absl::Status ProbeThreads(int count);

// Lets the opening of a store, node or server fail for a thread that a constructor could not start.
// It covers the calling thread for its lifetime, except while a newer one lives.
class StartupThreads {
 public:
  StartupThreads();
  ~StartupThreads();
  StartupThreads(const StartupThreads&) = delete;
  StartupThreads& operator=(const StartupThreads&) = delete;

  // Takes the result of a start. Outside of an opening, an error is logged.
  static void Require(const absl::Status& started);
  const absl::Status& status() const { return status_; }

 private:
  StartupThreads* const outer_;
  absl::Status status_;
};

// The failed starts of this process since it last went half a minute without one.
struct FailedStarts {
  int64_t count = 0;
  absl::Duration span;  // From the first to the last.
};
FailedStarts RecentFailedStarts();

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_THREAD_H_
