#include "storage/base/worker.h"

#include <utility>

#include "storage/base/check.h"
#include "storage/base/thread.h"
#include "storage/clock.h"

namespace repotxn::storage {

Worker::~Worker() {
  Stop();
  // Stop() leaves the thread running only if that thread has called it.
  REPOTXN_DCHECK(!thread_.joinable());
}

absl::Status Worker::Start(std::function<void()> body) {
  const MutexLock lock(&mutex_);
  if (stop_requested_ || thread_.joinable()) return absl::OkStatus();
  absl::Status started = StartThread(&thread_, std::move(body));
  thread_id_ = thread_.get_id();
  return started;
}

void Worker::StartAtOpening(std::function<void()> body) {
  StartupThreads::Require(Start(std::move(body)));
}

void Worker::Wake() {
  const MutexLock lock(&mutex_);
  if (!std::exchange(is_woken_, true)) changed_.SignalAll();
}

void Worker::DiscardWake() {
  const MutexLock lock(&mutex_);
  is_woken_ = false;
}

bool Worker::Wait(absl::Duration timeout) { return Block(timeout, /*takes_wake=*/true); }

bool Worker::Sleep(absl::Duration time) { return Block(time, /*takes_wake=*/false); }

bool Worker::Block(absl::Duration timeout, bool takes_wake) {
  Clock* const clock = Clock::System();
  const absl::Duration until = clock->Monotonic() + timeout;
  const MutexLock lock(&mutex_);
  while (!stop_requested_ && !(takes_wake && std::exchange(is_woken_, false))) {
    const absl::Duration left = until - clock->Monotonic();
    if (left <= absl::ZeroDuration()) break;
    changed_.WaitFor(&mutex_, left);
  }
  return !stop_requested_;
}

bool Worker::RequestStop() {
  const MutexLock lock(&mutex_);
  changed_.SignalAll();
  return !std::exchange(stop_requested_, true);
}

bool Worker::stop_requested() const {
  const MutexLock lock(&mutex_);
  return stop_requested_;
}

void Worker::Stop() {
  RequestStop();
  {
    const MutexLock lock(&mutex_);
    if (thread_id_ == std::thread::id() || thread_id_ == std::this_thread::get_id()) return;
  }
  // A second caller blocks here until the first one has joined the thread.
  std::call_once(joined_, [this] { thread_.join(); });
}

}  // namespace repotxn::storage
