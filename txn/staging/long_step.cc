#include "txn/staging/long_step.h"

#include "txn/state/file_hold.h"

namespace repotxn::txn {

void MovableSnapshot::Advance() {
  const storage::MutexLock lock(&mutex_);
  if (is_finished_) return;
  // Take the new snapshot first, so that validation covers every entry up to it.
  const ScopedSnapshot newest(registry_);
  if (conflict_.ok()) conflict_ = validate_(lsn_);
  if (!conflict_.ok()) life_->Fail(conflict_);
  keeps_files_ ? life_->WidenHolds(lsn_) : life_->AdvanceHolds(newest.lsn());
  registry_->Move(life_, newest);
  lsn_ = newest.lsn();
}

absl::Status MovableSnapshot::Finish(wal::Lsn* lsn) {
  const storage::MutexLock lock(&mutex_);
  is_finished_ = true;
  *lsn = lsn_;
  return conflict_;
}

}  // namespace repotxn::txn
