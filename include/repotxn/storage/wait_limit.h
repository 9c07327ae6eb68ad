// How long a caller is willing to wait: a deadline and a way to call it off.
//
//   CancellationSource source;            // kept by whoever may call it off
//   options.cancellation = source.get_token();
//   source.request_stop();                // from any thread, with no lock held that a waiter may need
//
// Thread-compatible; the source and its tokens are thread-safe.
#ifndef REPOTXN_STORAGE_WAIT_LIMIT_H_
#define REPOTXN_STORAGE_WAIT_LIMIT_H_

#include <stop_token>

#include "../storage/clock.h"
#include "absl/status/status.h"
#include "absl/time/time.h"

namespace repotxn::storage {

using CancellationSource = std::stop_source;
using CancellationToken = std::stop_token;

struct WaitLimit {
  Clock* clock = nullptr;  // needed with a deadline
  absl::Time deadline = absl::InfiniteFuture();
  CancellationToken cancellation{};

  // OK while the wait may go on. kCancelled; kDeadlineExceeded after the deadline.
  absl::Status Check() const;
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_WAIT_LIMIT_H_
