#include "storage/random.h"

#include <sys/random.h>

#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <utility>

#include "storage/base/fork_count.h"

namespace repotxn::storage {
namespace {

void FillFromKernel(void* out, size_t size) {
  char* next = static_cast<char*>(out);
  while (size > 0) {
    const ssize_t got = getrandom(next, size, 0);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) std::abort();  // Ids that are not random would be worse than no process.
    next += got;
    size -= static_cast<size_t>(got);
  }
}

// One system call for the ids of many transactions. Each byte is given out once. Of a thread, so that nobody waits. A forked
// process discards its copy, or it would draw the same ids as its parent.
class KernelRandom final : public Random {
 public:
  void Fill(void* out, size_t size) override {
    thread_local std::array<char, 1024> ahead;
    thread_local size_t left = 0;
    thread_local uint64_t forks = 0;
    if (const uint64_t now = ForkCount(); std::exchange(forks, now) != now) left = 0;
    if (size > ahead.size() / 4) return FillFromKernel(out, size);
    if (size > left) {
      FillFromKernel(ahead.data(), ahead.size());
      left = ahead.size();
    }
    left -= size;
    std::memcpy(out, ahead.data() + left, size);
  }
};

}  // namespace

Random* SystemRandom() {
  static KernelRandom* random = new KernelRandom;
  return random;
}

}  // namespace repotxn::storage
