// Lets many readers share one question to the log: "does this node still own you?"
//
// A reader may use only an answer to a question that was asked after it came. So whoever comes while one is under way waits for the
// next, which is asked once for all of them: however many read strictly, two questions are on their way or wanted at a time.
//
// Thread-safe.
#ifndef REPOTXN_TXN_READ_BARRIER_H_
#define REPOTXN_TXN_READ_BARRIER_H_

#include <cstdint>
#include <functional>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "storage/base/sync.h"

namespace repotxn::txn {

class ReadBarrier {
 public:
  // `ask` is called by one reader at a time, without a mutex of this object.
  explicit ReadBarrier(std::function<absl::Status()> ask) : ask_(std::move(ask)) {}

  // The answer to a question that was asked after the call.
  absl::Status Pass() ABSL_LOCKS_EXCLUDED(mutex_);
  // Readers that wait for what another one asks.
  int waiting() const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  const std::function<absl::Status()> ask_;
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar answered_;
  uint64_t asked_count_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t answered_count_ ABSL_GUARDED_BY(mutex_) = 0;  // one less while a question is under way
  int waiting_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Status answer_ ABSL_GUARDED_BY(mutex_);          // the last one
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_READ_BARRIER_H_
