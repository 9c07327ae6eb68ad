// Compares one repository with the other nodes and repairs it while the store serves: private to
// txn/. It works the same on the owner and on a follower, and only changes this node's disk.
//
// Whatever the inventory describes is replaced by any copy that agrees with it, also while commits
// go on. So are other object files, which verify themselves. The rest, and the refs and files of a
// repository without an inventory, are replaced by what a majority of the replicas has or, for a
// file that is known to be damaged, by what all undamaged peers that answer have. If no replica has
// the refs of the inventory, the owner takes those of the majority, and a new inventory is logged.
//
// A node does not vote on a disputed repository (services/scan/disputes.h): its digest is empty
// and its list counts as damaged. The dispute ends when it has the same plain files as the others.
//
// The nodes are not paused. This node lists its files at LSN a, each peer at an LSN of at least a,
// and then this node catches up with all of them. If no entry since a changed the repository, all
// lists describe the same state. Otherwise the plain files are left for another attempt.
//
//   call           header           stream                           answer
//   scrub.digest3  id                                                SHA-256 of the inventory
//   scrub.list3    id, LSN          inventory (copy_stream.h)        undamaged (1 byte), position
//   scrub.read     id, file name    content                          mode (4 bytes)
//   scrub.dirs     id               names (directory_vote.h)
//   scrub.refs     id               ref_content.h
//
// Equal refs can lie in different files, so all refs are one item of the inventory, and are
// replaced together.
//
// A new file is verified and synced before it is renamed into place. A crash leaves some files
// repaired and the others for the next scrub.
//
// Thread-safe. The parts must outlive it.
#ifndef REPOTXN_TXN_PEER_REPAIR_H_
#define REPOTXN_TXN_PEER_REPAIR_H_

#include <atomic>
#include <string>
#include <vector>

#include "services/repair/inventory_keeper.h"
#include "services/repair/repair_source.h"
#include "services/replica/replica_engine.h"
#include "services/scan/repository_inspector.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/state/publisher.h"
#include "txn/state/store_root.h"
#include "wal/peer_link.h"

namespace repotxn::txn {

class PeerRepair {
 public:
  struct Parts {
    StoreRoot* root;
    RepositoryInspector* inspector;
    SnapshotMaker* snapshots;
    ReplicaEngine* replica;
    wal::PeerLink* link;
    InventoryKeeper* keeper;
  };
  explicit PeerRepair(const Parts& parts)
      : parts_(parts), source_(parts.root, parts.inspector, parts.replica, parts.link) {}

  struct Result {
    std::vector<std::string> repaired;
    std::vector<FileDamage> differences;  // Found by comparison and not repaired.
    absl::Status status;  // Not OK if the comparison or a repair should be tried again.
  };
  // `damage` is what this node has found by itself. `pacer` is called while files arrive.
  Result Run(const RepositoryId& id, const std::vector<FileDamage>& damage,
             const objects::ReadPacer& pacer);

  // Applies the log up to its present end, after which the disk is not ahead of it.
  absl::Status CatchUpWithLog() { return source_.CatchUpWithLog(); }

 private:
  absl::Status CompareAndRepair(const RepositoryId& id, const std::vector<FileDamage>& damage,
                                const objects::ReadPacer& pacer, Result* result);

  const Parts parts_;
  std::atomic<uint64_t> attempts_{0};
  RepairSource source_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PEER_REPAIR_H_
