// Bounds the time for which readers hold the trim back, and with it the payload on the members.
// Readers are waited for like joining nodes, but rows that no other node has needed for a while are
// trimmed regardless. A reader that has not applied them by then copies the store.
//
// Thread-compatible. The log must outlive it.
#ifndef REPOTXN_CLUSTER_NODE_READER_TRIM_H_
#define REPOTXN_CLUSTER_NODE_READER_TRIM_H_

#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::cluster {

class ReaderTrim {
 public:
  ReaderTrim(wal::SequencedReplicator* log, absl::Duration patience)
      : log_(log), patience_(patience) {}

  // Call it on the owner now and then, with the monotonic time. Rows go after `patience`, and
  // before twice that. Errors: the sequencer's.
  absl::Status Run(const std::vector<wal::NodeName>& readers, absl::Duration now);

 private:
  wal::SequencedReplicator* const log_;
  const absl::Duration patience_;
  // How far the log could have been trimmed without the readers, and when.
  wal::LogPosition noted_;
  absl::Duration noted_at_ = -absl::InfiniteDuration();
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_READER_TRIM_H_
