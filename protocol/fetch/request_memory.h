// One bound on the memory of all large fetch requests. Private to protocol/. Thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_REQUEST_MEMORY_H_
#define REPOTXN_PROTOCOL_FETCH_REQUEST_MEMORY_H_

#include <cstddef>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"

namespace repotxn::protocol {

// A request of up to this size is not counted, so it never waits.
inline constexpr size_t kUncountedRequestBytes = 1 << 20;

class RequestMemory {
 public:
  // What one request holds, until it is destroyed. Thread-compatible. Must not outlive `memory`.
  class Share {
   public:
    Share(RequestMemory* memory, absl::Time deadline) : memory_(memory), deadline_(deadline) {}
    ~Share() { Shrink(0); }
    Share(const Share&) = delete;
    Share& operator=(const Share&) = delete;

    // Call it before the request grows to `bytes`. Errors: that of FetchRequestTooLarge();
    // kResourceExhausted other requests have kept the memory for too long.
    absl::Status Grow(size_t bytes);
    // The request is complete, and has this size.
    void Shrink(size_t bytes);

   private:
    RequestMemory* const memory_;
    const absl::Time deadline_;
    size_t held_ = 0;
  };

  RequestMemory(size_t request_bytes_max, size_t total_bytes_max)
      : request_bytes_max_(request_bytes_max), total_bytes_max_(total_bytes_max) {}

 private:
  const size_t request_bytes_max_;
  const size_t total_bytes_max_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar freed_;
  size_t held_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_REQUEST_MEMORY_H_
