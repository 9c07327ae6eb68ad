// Finds out whether the nodes of a replicated store show the same: every ref, file, key and pack, at one LSN, while it serves.
//
//   1  Nodes that follow stand still for a moment, at most kStandMax; each says where.
//   2  The owner takes a snapshot at or behind all of them, at L. Without an owner L is the newest place of any.
//   3  Each of the others goes on to L exactly, takes a snapshot there, and follows on.
//   4  Digests are compared (services/scan/state_digest.h), a thousand repositories at a time; of the first one that differs, every item.
//   5  The snapshots go; also after two minutes in which nobody asked, and ten minutes in all.
// A repository that disagrees with its inventory on any node is a difference, even if all nodes have the same damage.
// Nobody waits for it but who follows, and no file is changed. If anybody dies, 5.
//
// Thread-safe. Lifetime: the arguments must outlive it.
#ifndef REPOTXN_TXN_REPLICA_COMPARISON_H_
#define REPOTXN_TXN_REPLICA_COMPARISON_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "services/scan/state_digest.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "txn/replica.h"
#include "wal/lsn.h"
#include "wal/node_name.h"
#include "wal/peer_link.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

class CommittedState;
class ReplicaEngine;
class ScopedSnapshot;

class ReplicaComparison {
 public:
  // Answers other nodes from now on.
  ReplicaComparison(CommittedState* state, ReplicaEngine* replica, wal::PeerLink* link);

  // kUnavailable: fewer than two nodes can be compared, or one went away meanwhile. Call again.
  absl::StatusOr<ComparedReplicas> Run(const std::vector<wal::NodeName>& nodes);
  // Lets snapshots go for which nobody asks. Now and then.
  void EndSilent() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Snapshot {
    std::shared_ptr<ScopedSnapshot> held;  // In use until nobody reads it any more.
    absl::Duration taken_at, heard_at;
  };
  // What is asked of a node, this one included. `reply` gets the items.
  absl::StatusOr<std::string> Ask(const wal::NodeName& node, absl::string_view method, absl::string_view header,
                                  const wal::ByteSink& reply);
  absl::StatusOr<std::string> Answer(const wal::PeerRequest& request, const wal::ByteSink& reply);
  absl::StatusOr<wal::Lsn> Open(const wal::NodeName& asker, absl::string_view header) ABSL_LOCKS_EXCLUDED(mutex_);
  // The snapshot of a node that asks. kFailedPrecondition: it has none, or none any more.
  absl::StatusOr<Snapshot> Hear(const wal::NodeName& asker) ABSL_LOCKS_EXCLUDED(mutex_);

  absl::StatusOr<std::vector<DigestedItem>> AskForItems(const wal::NodeName& node, absl::string_view method,
                                                        absl::string_view header);
  // Steps 1 to 3.
  absl::Status OpenAll(const std::vector<wal::NodeName>& nodes, ComparedReplicas* compared);
  // Step 4.
  absl::Status Compare(ComparedReplicas* compared);
  // `digests` has that of the part on each node, or "".
  absl::StatusOr<ReplicaDifference> Explain(const ComparedReplicas& compared, const std::string& part,
                                            const std::vector<std::string>& digests);

  CommittedState* const state_;
  ReplicaEngine* const replica_;
  wal::PeerLink* const link_;
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  std::map<wal::NodeName, Snapshot> snapshots_ ABSL_GUARDED_BY(mutex_);  // by who asked
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICA_COMPARISON_H_
