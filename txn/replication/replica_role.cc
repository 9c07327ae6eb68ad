#include "txn/replication/replica_role.h"

#include <memory>
#include <utility>

#include "storage/check.h"

namespace repotxn::txn {

std::unique_ptr<wal::Replicator> ReplicaRole::Replicate(
    const StoreRoot& root, const Replication& replication, PayloadManager* payloads,
    std::unique_ptr<wal::LocalReplicator> local) {
  REPOTXN_DCHECK(log_ == nullptr);
  wal::PayloadCopies::Options copies;
  copies.is_needed = [payloads](const TransactionId& id) { return payloads->IsNeeded(id); };
  // Without threads of its own everything happens on the caller's.
  if (!root.options().background_thread) copies.calls.threads = 0;
  payload_copies_ = std::make_unique<wal::PayloadCopies>(replication.link, root.file_system(),
                                                         payloads->store(), std::move(copies));
  wal::SequencedReplicator::Options options;
  options.store = replication.store;
  options.self = replication.self;
  auto sequenced = std::make_unique<wal::SequencedReplicator>(
      replication.sequencer, payload_copies_.get(), payloads->store(), std::move(local),
      std::move(options));
  log_ = sequenced.get();
  return sequenced;
}

}  // namespace repotxn::txn
