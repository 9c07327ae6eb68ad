// Lets a node own the log only once a majority of the members has durably promised it the epoch.
// etcd alone cannot ensure that, because a copy of it has the same id and grants the same epochs.
//
// A member promises each epoch once, and a claim asks each member once, so at most one claim of an
// epoch has a majority. A claim that fails is followed by one of the next epoch. A member also
// refuses a claim that its own etcd does not show, so that two etcds cannot take turns.
//
// Commits do not ask again. Every answer between nodes carries the newest epoch, so a former owner
// learns of a promise when it copies payload to a majority. Until then, or until its lease ends, it
// can still commit entries without payload to an etcd of its own.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_HEALTH_EPOCH_PROMISES_H_
#define REPOTXN_CLUSTER_HEALTH_EPOCH_PROMISES_H_

#include <cstdint>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "wal/peer_link.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/transfer/peer_calls.h"

namespace repotxn::cluster {

// Tells a log that was just opened of the stored promise. Errors: those of the file system.
absl::Status RecallPromise(storage::FileSystem& fs, wal::SequencedReplicator* log);

class EpochPromises {
 public:
  // Answers other nodes until Stop().
  EpochPromises(storage::FileSystem* fs, wal::Sequencer* sequencer, wal::SequencedReplicator* log,
                wal::PeerLink* link);
  // Waits for its calls. Stopping the link first ends them.
  ~EpochPromises() { Stop(); }
  // Call it before the store closes. Idempotent.
  void Stop();

  // Asks the members for the epoch of `claim`, which this node has just written to an etcd whose
  // log ends at `head`.
  //
  // Errors: kUnavailable too few have promised; kFailedPrecondition a member has, or may be about
  // to commit, entries that this etcd lacks.
  absl::Status Collect(const wal::ReplicaRecord& claim, const wal::LogHead& head);

 private:
  // In these, kDataLoss defeats the claim, and any other error only withholds one promise.
  absl::Status Ask(const wal::NodeName& node, const wal::ReplicaRecord& claim,
                   const wal::LogHead& head);
  absl::Status Answer(const std::string& header);
  absl::Status CheckEtcdShows(const wal::ReplicaRecord& claim);
  absl::Status Promise(uint64_t epoch) ABSL_LOCKS_EXCLUDED(mutex_);

  storage::FileSystem* const fs_;
  wal::Sequencer* const sequencer_;
  wal::SequencedReplicator* const log_;
  wal::PeerLink* const link_;
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};  // Guards the stored promise.
  wal::PeerCalls calls_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_HEALTH_EPOCH_PROMISES_H_
