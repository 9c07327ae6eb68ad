// Tells a consumer's reader that hangs from one that is slow. Times are monotonic.
// Thread-compatible.
#ifndef REPOTXN_SERVICES_SHARED_READER_PACE_H_
#define REPOTXN_SERVICES_SHARED_READER_PACE_H_

#include <algorithm>
#include <cstdint>

#include "absl/time/time.h"

namespace repotxn::txn {

class ReaderPace {
 public:
  enum class Event : uint8_t { kClaims, kWaitBegins, kWaitEnds, kAcknowledges };

  void Note(Event event, absl::Duration now) {
    if (event == Event::kAcknowledges) last_entry_ = now - active_at_;
    if (event == Event::kWaitBegins) ++waits_;
    // The wait may have begun before the first claim.
    if (event == Event::kWaitEnds) waits_ = std::max(waits_ - 1, 0);
    active_at_ = now;
  }

  // Without the allowance, nodes with slow handlers would take every entry from each other. Its
  // limit keeps one long hang from hiding the next.
  bool IsHung(absl::Duration lease, absl::Duration now) const {
    const absl::Duration allowance = std::min(2 * last_entry_, kAllowedLeasesMax * lease);
    return waits_ == 0 && now - active_at_ > lease + allowance;
  }

 private:
  static constexpr int kAllowedLeasesMax = 100;

  absl::Duration active_at_;
  absl::Duration last_entry_;  // How long the reader was silent before its last acknowledgement.
  int waits_ = 0;              // Calls that wait for entries.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SHARED_READER_PACE_H_
