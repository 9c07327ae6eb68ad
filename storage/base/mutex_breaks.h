// Cuts long work under a mutex into pieces, and lets others have the mutex in between.
//
// For one thread, which holds the mutex at each call. The mutex must outlive the object.
#ifndef REPOTXN_STORAGE_BASE_MUTEX_BREAKS_H_
#define REPOTXN_STORAGE_BASE_MUTEX_BREAKS_H_

#include "absl/time/time.h"
#include "storage/base/sync.h"

namespace repotxn::storage {

class MutexBreaks {
 public:
  static constexpr int kStepsPerPiece = 2048;

  explicit MutexBreaks(Mutex* mutex) : mutex_(mutex) {}

  // Precedes each step of the work.
  void operator()() const {
    if (++steps_ <= kStepsPerPiece) return;
    steps_ = 1;
    mutex_->AssertHeld();
    // The mutex is not fair: without a wait, this thread would have it again before another woke.
    CondVar().WaitFor(mutex_, kBreak);
  }

 private:
  static constexpr absl::Duration kBreak = absl::Microseconds(100);

  Mutex* const mutex_;
  mutable int steps_ = 0;  // An absl::FunctionRef calls its target as a constant.
};

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_BASE_MUTEX_BREAKS_H_
