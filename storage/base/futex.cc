#include "storage/base/futex.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>

namespace repotxn::storage {

bool FutexWait(std::atomic<uint32_t>* word, uint32_t seen, absl::Duration timeout) {
  const int callers_errno = errno;
  const bool is_timed = timeout != absl::InfiniteDuration();
  timespec deadline{};
  if (is_timed) {
    clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline = absl::ToTimespec(absl::DurationFromTimespec(deadline) +
                                std::max(timeout, absl::ZeroDuration()));
  }
  int error = EINTR;
  while (error == EINTR) {
    const auto result = syscall(SYS_futex, word, FUTEX_WAIT_BITSET_PRIVATE, seen,
                                is_timed ? &deadline : nullptr, nullptr, FUTEX_BITSET_MATCH_ANY);
    error = result == 0 ? 0 : errno;
  }
  errno = callers_errno;
  return error == ETIMEDOUT;
}

void FutexWake(std::atomic<uint32_t>* word, int waiters) {
  syscall(SYS_futex, word, FUTEX_WAKE_PRIVATE, waiters, nullptr, nullptr, 0);
}

}  // namespace repotxn::storage
