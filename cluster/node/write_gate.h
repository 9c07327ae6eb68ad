// Lets writes in, and holds them back for the moment in which the log changes hands, so that none fails by it.
//
// Who closes it waits for a moment in which nobody is inside: nobody is held back before. When none comes, everybody is held back
// while the last ones leave, for a short time only: others do not wait for one long upload. Then it is tried again.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_WRITE_GATE_H_
#define REPOTXN_CLUSTER_WRITE_GATE_H_

#include <algorithm>
#include <cstdint>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/clock.h"

namespace repotxn::cluster {

class WriteGate {
 public:
  // How long an empty moment is waited for, and how long writes are held back while others leave.
  static constexpr absl::Duration kOpenWait = absl::Milliseconds(250);
  static constexpr absl::Duration kClosedWait = absl::Milliseconds(50);
  // The second wait grows with the writes that end meanwhile, up to this. Otherwise slow, overlapping writes never drain.
  static constexpr absl::Duration kClosedWaitMax = absl::Seconds(3);

  static absl::Duration ClosedWait(absl::Duration longest_write, absl::Duration time_left) {
    return std::clamp(std::min(2 * longest_write, time_left), kClosedWait, kClosedWaitMax);
  }

  // Waits while the gate is closed. Followed by one Leave().
  void Enter() ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    while (state_ == State::kClosed) changed_.Wait(&mutex_);
    ++inside_;
  }
  void Leave(absl::Duration time_inside = absl::ZeroDuration()) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    longest_write_ = std::max(longest_write_, time_inside);
    if (--inside_ > 0) return;
    if (state_ == State::kCloses) SetClosed(true);
    changed_.SignalAll();
  }
  // True: nobody is inside, nobody comes in until Open(). False: it is open, or somebody else closes it; not before `patience`.
  bool Close(absl::Duration patience) ABSL_LOCKS_EXCLUDED(mutex_) {
    const absl::Duration until = Now() + patience;
    const storage::MutexLock lock(&mutex_);
    if (state_ != State::kOpen) return false;
    held_back_ = longest_write_ = absl::ZeroDuration();
    while (inside_ > 0 && Now() < until) {
      state_ = State::kCloses;
      if (AwaitNobody(kOpenWait)) return true;
      SetClosed(true);
      if (AwaitNobody(ClosedWait(longest_write_, until - Now()))) return true;
      SetClosed(false);
    }
    if (inside_ == 0) SetClosed(true);
    return inside_ == 0;
  }
  // Returns for how long nobody could come in since Close() was called.
  absl::Duration Open() ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    SetClosed(false);
    return held_back_;
  }

 private:
  enum class State : uint8_t { kOpen, kCloses, kClosed };  // kCloses: with the last one that leaves

  static absl::Duration Now() { return storage::Clock::System()->Monotonic(); }

  void SetClosed(bool is_closed) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (is_closed) closed_at_ = Now();
    if (!is_closed) held_back_ += Now() - closed_at_;
    state_ = is_closed ? State::kClosed : State::kOpen;
    changed_.SignalAll();
  }
  bool AwaitNobody(absl::Duration timeout) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    const absl::Duration until = Now() + timeout;
    for (absl::Duration left = timeout; inside_ > 0; left = until - Now()) {
      if (left <= absl::ZeroDuration()) return false;
      changed_.WaitFor(&mutex_, left);
    }
    return true;
  }

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  State state_ ABSL_GUARDED_BY(mutex_) = State::kOpen;
  absl::Duration longest_write_ ABSL_GUARDED_BY(mutex_);  // of those that ended since Close() was called
  int inside_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Duration closed_at_ ABSL_GUARDED_BY(mutex_), held_back_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_WRITE_GATE_H_
