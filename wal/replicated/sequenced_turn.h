// The turn of a SequencedReplicator's owner: groups, hand-overs and changes of the record go one after the other.
//
// Private to the sources of SequencedReplicator.
#ifndef REPOTXN_WAL_SEQUENCED_TURN_H_
#define REPOTXN_WAL_SEQUENCED_TURN_H_

#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::wal {

// Waits for the turn and keeps it. No mutex is held meanwhile: whoever has it may ask other nodes.
class SequencedReplicator::Turn {
 public:
  explicit Turn(SequencedReplicator* replicator) : replicator_(replicator) {
    const storage::MutexLock lock(&replicator_->mutex_);
    while (replicator_->is_turn_taken_) replicator_->turn_left_.Wait(&replicator_->mutex_);
    replicator_->is_turn_taken_ = true;
  }
  ~Turn() {
    const storage::MutexLock lock(&replicator_->mutex_);
    replicator_->is_turn_taken_ = false;
    replicator_->turn_left_.SignalAll();
  }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

 private:
  SequencedReplicator* const replicator_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_SEQUENCED_TURN_H_
