#include "storage/base/thread.h"

#include <atomic>
#include <cerrno>
#include <mutex>
#include <vector>

#include "absl/strings/str_cat.h"
#include "storage/base/errno_status.h"
#include "storage/base/status_payload.h"
#include "storage/clock.h"
#include "storage/log.h"

namespace repotxn::storage {
namespace {

constexpr absl::Duration kFailedStartMemory = absl::Seconds(30);

// A start may fail under any mutex, so these need none. A race only miscounts.
std::atomic<int64_t> failed_starts{0}, first_failed_start_ns{0}, last_failed_start_ns{0};
thread_local StartupThreads* current_startup = nullptr;

}  // namespace

absl::Status NoteFailedStart(absl::string_view what) {
  const int64_t now = absl::ToInt64Nanoseconds(Clock::System()->Monotonic());
  if (RecentFailedStarts().count == 0) {
    failed_starts.store(0);
    first_failed_start_ns.store(now);
  }
  last_failed_start_ns.store(now);
  failed_starts.fetch_add(1);
  return WithPayloadsOf(
      absl::ResourceExhaustedError(absl::StrCat(
          "cannot start ", what, ": the limit on tasks (pids) or on memory is reached")),
      ErrnoStatus(EAGAIN, "start"));
}

FailedStarts RecentFailedStarts() {
  const absl::Duration last = absl::Nanoseconds(last_failed_start_ns.load());
  if (Clock::System()->Monotonic() - last > kFailedStartMemory) return {};
  return {failed_starts.load(), last - absl::Nanoseconds(first_failed_start_ns.load())};
}

absl::Status ProbeThreads(int count) {
  std::mutex gate;
  std::vector<std::jthread> threads;
  const std::lock_guard closed(gate);
  absl::Status status;
  while (status.ok() && std::ssize(threads) < count)
    status = AddThread(&threads, [&gate] { const std::lock_guard passed(gate); });
  return status;
}

StartupThreads::StartupThreads() : outer_(std::exchange(current_startup, this)) {}

StartupThreads::~StartupThreads() { current_startup = outer_; }

void StartupThreads::Require(const absl::Status& started) {
  if (current_startup != nullptr) {
    current_startup->status_.Update(started);
  } else if (!started.ok()) {
    LogError(started.message());
  }
}

}  // namespace repotxn::storage
