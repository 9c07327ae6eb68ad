// Passes epochs between a node's log and its link, which exists before the log and outlasts it.
// Thread-safe.
#ifndef REPOTXN_CLUSTER_NODE_PEER_EPOCHS_H_
#define REPOTXN_CLUSTER_NODE_PEER_EPOCHS_H_

#include <cstdint>

#include "absl/base/thread_annotations.h"
#include "storage/base/sync.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::cluster {

class PeerEpochs {
 public:
  // Call it with null before `log` is destroyed.
  void Attach(wal::SequencedReplicator* log) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    log_ = log;
  }

  // The epoch to tell while there is no log. A store takes payload before it is fully open.
  void SetPromised(uint64_t epoch) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    promised_ = epoch;
  }

  uint64_t own() ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    return log_ != nullptr ? log_->newest_epoch() : promised_;
  }

  void Hear(const wal::NodeName& node, uint64_t epoch) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    if (log_ == nullptr || epoch <= log_->newest_epoch()) return;
    // A node that was removed may have gone on by itself, and must not stop the cluster.
    const auto record = log_->memory().record;
    if (record && record->HasReplica(node)) log_->NoteEpoch(epoch);
  }

 private:
  storage::Mutex mutex_{storage::MutexRank::kMetadata};
  wal::SequencedReplicator* log_ ABSL_GUARDED_BY(mutex_) = nullptr;
  uint64_t promised_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_PEER_EPOCHS_H_
