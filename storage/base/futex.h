// Linux's wait queue, on which Mutex, CondVar and EventCount rest. Thread-safe. Keeps errno.
#ifndef REPOTXN_STORAGE_BASE_FUTEX_H_
#define REPOTXN_STORAGE_BASE_FUTEX_H_

#include <atomic>
#include <cstdint>

#include "absl/time/time.h"

namespace repotxn::storage {

// Sleeps unless `word` differs from `seen`. Returns true if `timeout` passed first, by the
// monotonic clock. A signal handler does not end the wait.
bool FutexWait(std::atomic<uint32_t>* word, uint32_t seen,
               absl::Duration timeout = absl::InfiniteDuration());

// This does not read `word`, so a thread that has seen its change may have freed it already.
void FutexWake(std::atomic<uint32_t>* word, int waiters);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_FUTEX_H_
