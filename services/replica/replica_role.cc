#include "services/replica/replica_role.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::txn {

absl::StatusOr<std::unique_ptr<wal::Replicator>> ReplicaRole::Replicate(
    StoreRoot& root, const Replication& replication, storage::MetadataStore* metadata,
    PayloadManager* payloads, std::unique_ptr<wal::LocalReplicator> local) {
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
  memory_ = std::make_unique<MemoryRows>(metadata, replication.store);
  REPOTXN_ASSIGN_OR_RETURN(options.memory, memory_->LoadMemory());
  REPOTXN_ASSIGN_OR_RETURN(options.history, memory_->LoadHistory());
  options.on_era = [&root](uint32_t era) { root.EnterEra(era); };
  // The owner raises only members, and other nodes follow the log too.
  options.before_taking = [&root](const wal::Manifest& manifest) {
    const absl::Status raised = root.RaiseFormatLevel(wal::FormatLevelOf(manifest));
    if (raised.ok()) return absl::OkStatus();
    return absl::UnavailableError(
        absl::StrCat("cannot raise the format level: ", raised.message()));
  };
  auto sequenced = std::make_unique<wal::SequencedReplicator>(
      replication.sequencer, payload_copies_.get(), payloads->store(), std::move(local),
      std::move(options));
  log_ = sequenced.get();
  levels_ = std::make_unique<LevelAgreement>(&root, replication, log_);
  return sequenced;
}

}  // namespace repotxn::txn
