// Makes sure that a cluster writes a format level only once every member reads it.
//
// Before the first entry of a higher level, the owner
//   1  asks every member for the newest level that it reads. A refusal here changes nothing.
//   2  has every member raise its STORE file, so that none can be downgraded from then on.
//   3  rewrites the replica record with the same members. This fences a membership change that was
//      checked against the old level; later ones raise the joining node first.
//   4  notes the level in the sequencer, so that later commits do not need every member to be up.
// Every step can be repeated, by any owner.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_REPLICATION_LEVEL_AGREEMENT_H_
#define REPOTXN_TXN_REPLICATION_LEVEL_AGREEMENT_H_

#include <atomic>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/state/store_root.h"
#include "wal/format/format_level.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/transfer/peer_handlers.h"

namespace repotxn::txn {

// A node answers with the newest level that it reads, in decimal.
inline constexpr absl::string_view kNewestLevelMethod = "format.newest_level";

class LevelAgreement {
 public:
  LevelAgreement(StoreRoot* root, const Replication& replication, wal::SequencedReplicator* log);

  // Starts to answer other nodes. Call it once the store has recovered.
  void Serve();

  // Steps 1 to 4, on the owner, unless they were done before. Errors name the node:
  // kFailedPrecondition if it does not read `level`, kUnavailable if it or the sequencer does not
  // answer.
  absl::Status Agree(wal::FormatLevel level);
  // Agree(), but a level that is not noted yet also needs every reader to read it. The same errors.
  absl::Status AgreeOnOptional(wal::FormatLevel level);
  // Steps 1 and 2 for `nodes` and this node. The same errors.
  absl::Status RaiseNodes(std::vector<wal::NodeName> nodes, wal::FormatLevel level);
  // Steps 1, 2 and 4 for this node's level, before a store gets `members`. The same errors.
  absl::Status Found(const std::vector<wal::NodeName>& members);
  // Steps 1, 2 and 4 for StoreRoot::optional_level(), between the founding of an empty store with
  // `members` and its first owner. The same errors.
  absl::Status RaiseNewCluster(const std::vector<wal::NodeName>& members);
  // As Found() after the sequencer has lost rows, for the highest level up to this node's that all
  // of `members` read. They are those that are not given up, and none of them owns the log.
  absl::Status Restore(const std::vector<wal::NodeName>& members);

 private:
  absl::Status Note(wal::FormatLevel level, std::vector<wal::Expectation> expected = {});
  absl::StatusOr<bool> IsNoted(wal::FormatLevel level);
  absl::Status RaiseMembers(wal::FormatLevel level);

  StoreRoot* const root_;
  wal::Sequencer* const sequencer_;
  wal::PeerLink* const link_;
  wal::SequencedReplicator* const log_;
  const std::string key_;
  std::atomic<wal::FormatLevel> agreed_{wal::kBaseFormatLevel};
  wal::ServedMethods served_{link_};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_LEVEL_AGREEMENT_H_
