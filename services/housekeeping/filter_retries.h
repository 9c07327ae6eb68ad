// Decides when and how the changed-path filters of one repository are tried again after Git has
// left some out. Each try in a row waits twice as long and asks for a quarter as many at once, so a
// slow machine makes progress and a commit whose filter can never be computed costs little.
//
// The times are monotonic. Thread-compatible.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_FILTER_RETRIES_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_FILTER_RETRIES_H_

#include <algorithm>
#include <cstdint>

#include "absl/time/time.h"
#include "txn/commit/pack_jobs.h"

namespace repotxn::txn {

class FilterRetries {
 public:
  bool are_missing() const { return failures_ > 0; }
  absl::Duration rests_until() const { return rests_until_; }

  // During the rest, the background adds only the filters of the layer that it writes anyway.
  PackJob::FilterTerms TermsAt(absl::Duration now, bool is_background) const {
    if (is_background && now < rests_until_) return {.completes = false};
    return {.divisor = int64_t{1} << 2 * std::min(failures_, 5)};
  }

  void NoteRun(absl::Duration now, bool is_background, int64_t missing) {
    if (missing == 0) *this = {};
    if (missing == 0 || (is_background && now < rests_until_)) return;
    rests_until_ = now + std::min(absl::Minutes(int64_t{1} << failures_), absl::Hours(24));
    failures_ = std::min(failures_ + 1, 16);
  }

 private:
  int failures_ = 0;
  absl::Duration rests_until_ = -absl::InfiniteDuration();
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_FILTER_RETRIES_H_
