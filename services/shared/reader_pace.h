// Tells a consumer's reader that hangs from one that is slow. Times are monotonic.
// Thread-compatible.
#ifndef REPOTXN_SERVICES_SHARED_READER_PACE_H_
#define REPOTXN_SERVICES_SHARED_READER_PACE_H_

#include <algorithm>
#include <cstdint>
#include <utility>

#include "absl/time/time.h"

namespace repotxn::txn {

class ReaderPace {
 public:
  enum class Event : uint8_t { kClaims, kWaitBegins, kWaitEnds, kReceives, kAcknowledges };

  void Note(Event event, absl::Duration now) {
    // A reader that loses its claim discards the batch, so it may never get to acknowledge. The
    // claim after each entry must therefore count too.
    if (event == Event::kAcknowledges || (event == Event::kClaims && has_entries_))
      slowest_ = std::max(slowest_, now - active_at_);
    if (event == Event::kAcknowledges) slowest_before_ = std::exchange(slowest_, {});
    if (event != Event::kClaims) has_entries_ = event == Event::kReceives;
    if (event == Event::kWaitBegins) ++waits_;
    // The wait may have begun before the first claim.
    if (event == Event::kWaitEnds) waits_ = std::max(waits_ - 1, 0);
    active_at_ = now;
  }

  // Without the allowance, nodes with slow handlers would take every entry from each other. Its
  // limit keeps one long hang from hiding the next.
  bool IsHung(absl::Duration lease, absl::Duration now) const {
    const absl::Duration allowance =
        std::min(2 * std::max(slowest_, slowest_before_), kAllowedLeasesMax * lease);
    return waits_ == 0 && now - active_at_ > lease + allowance;
  }

 private:
  static constexpr int kAllowedLeasesMax = 100;

  absl::Duration active_at_;
  // The longest silence over an entry since the last acknowledgement, and between the last two.
  absl::Duration slowest_, slowest_before_;
  bool has_entries_ = false;
  int waits_ = 0;  // Calls that wait for entries.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_SHARED_READER_PACE_H_
