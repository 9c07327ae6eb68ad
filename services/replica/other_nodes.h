// The nodes that a cluster-wide step must take into account. Thread-safe.
#ifndef REPOTXN_SERVICES_REPLICA_OTHER_NODES_H_
#define REPOTXN_SERVICES_REPLICA_OTHER_NODES_H_

#include <set>

#include "absl/status/statusor.h"
#include "storage/status_macros.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::txn {

// Members, readers and joining nodes, without this one. A node that is away counts until it is
// removed or forgotten. kUnavailable if the sequencer does not answer or the store is not founded.
inline absl::StatusOr<std::set<wal::NodeName>> ReadOtherNodes(wal::SequencedReplicator& log) {
  REPOTXN_ASSIGN_OR_RETURN(const auto record, log.ReadRecord());
  REPOTXN_ASSIGN_OR_RETURN(const auto positions, log.ReadPositions());
  if (!record) return absl::UnavailableError("store has no replicas yet");
  std::set<wal::NodeName> nodes(record->replicas.begin(), record->replicas.end());
  for (const wal::ReplicaPosition& position : positions) nodes.insert(position.node);
  nodes.erase(log.self());
  return nodes;
}

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_OTHER_NODES_H_
