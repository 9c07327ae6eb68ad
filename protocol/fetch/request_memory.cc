#include "protocol/fetch/request_memory.h"

#include <algorithm>

#include "absl/time/clock.h"
#include "protocol/fetch/fetch_relay.h"

namespace repotxn::protocol {
namespace {

// A waiting request occupies one of the server's fetch slots.
constexpr absl::Duration kRequestMemoryPatience = absl::Minutes(1);

}  // namespace

absl::Status RequestMemory::Share::Grow(size_t bytes) {
  const size_t most = memory_->request_bytes_max_;
  if (bytes > most) return FetchRequestTooLarge(most);
  if (held_ > 0 || bytes <= kUncountedRequestBytes) return absl::OkStatus();
  // It takes all that it may need at once, so that two requests never wait for each other.
  const size_t needed = std::min(most, memory_->total_bytes_max_);
  const absl::Time end = std::min(deadline_, absl::Now() + kRequestMemoryPatience);
  const storage::MutexLock lock(&memory_->mutex_);
  while (memory_->held_ > memory_->total_bytes_max_ - needed) {
    const absl::Duration left = end - absl::Now();
    if (left <= absl::ZeroDuration()) {
      return absl::ResourceExhaustedError("too many large fetch requests at once; try again later");
    }
    memory_->freed_.WaitFor(&memory_->mutex_, left);
  }
  held_ = std::max(needed, size_t{1});
  memory_->held_ += held_;
  return absl::OkStatus();
}

void RequestMemory::Share::Shrink(size_t bytes) {
  if (bytes >= held_) return;
  const storage::MutexLock lock(&memory_->mutex_);
  memory_->held_ -= held_ - bytes;
  held_ = bytes;
  memory_->freed_.SignalAll();
}

}  // namespace repotxn::protocol
