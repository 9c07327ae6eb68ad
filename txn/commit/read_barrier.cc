#include "txn/commit/read_barrier.h"

namespace repotxn::txn {

absl::Status ReadBarrier::Pass() {
  const storage::MutexLock lock(&mutex_);
  const uint64_t wanted = asked_count_ + 1;
  while (answered_count_ < wanted) {
    if (asked_count_ > answered_count_) {
      ++waiting_;
      answered_.Wait(&mutex_);
      --waiting_;
      continue;
    }
    ++asked_count_;
    mutex_.Unlock();
    absl::Status answer = ask_();
    mutex_.Lock();
    answered_count_ = asked_count_;
    answer_ = std::move(answer);
    answered_.SignalAll();
  }
  return answer_;
}

int ReadBarrier::waiting() const {
  const storage::MutexLock lock(&mutex_);
  return waiting_;
}

}  // namespace repotxn::txn
