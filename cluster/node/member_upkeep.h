// The thread that keeps the members' addresses on disk and, on the owner, admits a member that has
// come back with a new disk. It may wait many seconds for such a node, which NodeRounds must not.
// On the owner it also trims the log past readers that lag.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_CLUSTER_NODE_MEMBER_UPKEEP_H_
#define REPOTXN_CLUSTER_NODE_MEMBER_UPKEEP_H_

#include <cstdint>

#include "absl/time/time.h"
#include "cluster/base/reader_rows.h"
#include "cluster/node/address_book.h"
#include "cluster/node/reader_trim.h"
#include "cluster/peers/member_directory.h"
#include "services/replica/replica_engine.h"
#include "storage/base/worker.h"
#include "storage/file_system.h"
#include "txn/store.h"

namespace repotxn::cluster {

class MemberUpkeep {
 public:
  MemberUpkeep(txn::Store* store, storage::FileSystem* file_system, MemberDirectory* members,
               absl::Duration lease)
      : store_(store),
        file_system_(file_system),
        members_(members),
        reader_trim_(txn::ReplicaEngine::Of(store)->log(), ReaderPatience(lease)),
        saved_(ReadAddressBook(*file_system)) {}

  void Start(absl::Duration round_time);
  // Wakes and stops the thread.
  storage::Worker* worker() { return &worker_; }

 private:
  absl::Status SaveAddresses();
  void Report(const absl::Status& done);

  txn::Store* const store_;
  storage::FileSystem* const file_system_;
  MemberDirectory* const members_;
  // Only the thread uses these four.
  ReaderTrim reader_trim_;
  AddressBook saved_;
  uint64_t configuration_ = 0;
  absl::Status reported_;
  storage::Worker worker_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_NODE_MEMBER_UPKEEP_H_
