// Keeps track of how far the other members' logs reach. A node that was set back together with etcd
// agrees with etcd, so only its peers can show that acknowledged writes are missing.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_HEALTH_PEER_POSITIONS_H_
#define REPOTXN_CLUSTER_HEALTH_PEER_POSITIONS_H_

#include <cstdint>
#include <map>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "cluster/peers/member_directory.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "wal/peer_link.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/transfer/peer_calls.h"

namespace repotxn::cluster {

// The newest entry of a node's log.
struct NewestEntry {
  wal::Lsn lsn;
  uint64_t epoch = 0;

  // Where `history` does not tell the epoch, it is the newest that the node knows.
  static NewestEntry Of(const wal::ReplicaView& view, const wal::LogHistory& history);
  // Asks `node`, whose view this is, for its history. Errors: those of the link, and kDataLoss.
  static absl::StatusOr<NewestEntry> Ask(wal::PeerLink* link, const wal::NodeName& node,
                                         const wal::ReplicaView& view);

  // Whether the log of `record`, which ends at `head`, should have this entry and does not. If an
  // operator has given it up, or a later owner has written, its node has diverged instead.
  bool IsMissingFrom(const wal::ReplicaRecord& record, const NewestEntry& head) const;
};

class PeerPositions {
 public:
  // Asks the members at once, and then every second.
  PeerPositions(wal::SequencedReplicator* log, wal::PeerLink* link);

  // The newest entry that a member is known to have and this node lacks, or zero. A head that is
  // read afterwards and is lower comes from an etcd that has lost entries. After a start it waits
  // until a majority has answered, or every first call has ended.
  wal::Lsn Newest() ABSL_LOCKS_EXCLUDED(mutex_);
  // Asks the members that are alive how far they are, and waits only for a moment.
  void AskNow(const std::vector<MemberStatus>& members) ABSL_LOCKS_EXCLUDED(mutex_);
  // Sets their `committed_lsn` from what each has said last.
  void Describe(std::vector<MemberStatus>* members) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void AskAll(bool is_first) ABSL_LOCKS_EXCLUDED(mutex_);
  void Ask(const wal::NodeName& node) ABSL_LOCKS_EXCLUDED(mutex_);

  wal::SequencedReplicator* const log_;
  wal::PeerLink* const link_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar asked_;
  int first_calls_ ABSL_GUARDED_BY(mutex_) = 0;  // Those that have not ended.
  // A node that falls silent keeps its last answer.
  std::map<wal::NodeName, NewestEntry> heard_ ABSL_GUARDED_BY(mutex_);
  std::map<wal::NodeName, wal::Lsn> shown_ ABSL_GUARDED_BY(mutex_);
  wal::PeerCalls calls_;
  storage::Worker worker_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_HEALTH_PEER_POSITIONS_H_
