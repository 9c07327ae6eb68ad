#include "storage/base/fork_count.h"

#include <pthread.h>

#include "storage/base/check.h"

namespace repotxn::storage {

uint64_t ForkCount() {
  static std::atomic<uint64_t> count = 0;
  [[maybe_unused]] static const bool is_counting =
      pthread_atfork(nullptr, nullptr, [] { count.fetch_add(1); }) == 0;
  REPOTXN_DCHECK(is_counting);
  return count.load(std::memory_order_relaxed);
}

}  // namespace repotxn::storage
