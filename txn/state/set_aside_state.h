// Whether a repository is *set aside* because its directory could not be written, and when to try
// again. Times are monotonic.
//
// Externally synchronised by the owner's mutex.
#ifndef REPOTXN_TXN_STATE_SET_ASIDE_STATE_H_
#define REPOTXN_TXN_STATE_SET_ASIDE_STATE_H_

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace repotxn::txn {

class SetAsideState {
 public:
  // Adds one to `*count`, which may be null, for as long as there is a fault.
  explicit SetAsideState(std::shared_ptr<std::atomic<int64_t>> count) : count_(std::move(count)) {}
  SetAsideState(const SetAsideState&) = delete;
  SetAsideState& operator=(const SetAsideState&) = delete;
  ~SetAsideState() { SetFault(absl::OkStatus()); }

  const absl::Status& fault() const { return fault_; }
  bool owes_directory_work() const { return owes_directory_work_; }
  // Whether the owed work includes a pack, a link or the creation, and not only derived files.
  bool may_lack_objects() const { return may_lack_objects_; }
  bool IsWorthATry(absl::Duration now) const { return fault_.ok() || now >= next_try_; }

  // Doubles the wait for the next try, up to a minute. Returns whether there was no fault before.
  bool NoteFailure(const absl::Status& fault, absl::Duration now) {
    const bool is_new = fault_.ok();
    SetFault(fault);
    patience_ = std::clamp(2 * patience_, absl::Milliseconds(200), absl::Minutes(1));
    next_try_ = now + patience_;
    return is_new;
  }
  void NoteBatchWritten() {
    SetFault(absl::OkStatus());
    patience_ = absl::ZeroDuration();
  }
  // Once the work is done, the fault stays only if unwritten changes still need a batch, which is
  // then due at once.
  void SetOwesDirectoryWork(bool owes, bool needs_batch, bool changes_objects = false) {
    owes_directory_work_ = owes;
    may_lack_objects_ = owes && (may_lack_objects_ || changes_objects);
    if (owes) return;
    if (!needs_batch) SetFault(absl::OkStatus());
    next_try_ = absl::ZeroDuration();
  }
  // A purged repository is not counted, even while a transaction keeps this object alive.
  void StopCounting() {
    if (count_ != nullptr && !fault_.ok()) count_->fetch_sub(1);
    count_ = nullptr;
  }

 private:
  void SetFault(absl::Status fault) {
    if (count_ != nullptr && fault.ok() != fault_.ok()) count_->fetch_add(fault.ok() ? -1 : 1);
    fault_ = std::move(fault);
  }

  std::shared_ptr<std::atomic<int64_t>> count_;
  absl::Status fault_;
  bool owes_directory_work_ = false;
  bool may_lack_objects_ = false;
  absl::Duration next_try_, patience_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_SET_ASIDE_STATE_H_
