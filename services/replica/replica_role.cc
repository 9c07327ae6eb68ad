#include "services/replica/replica_role.h"

#include <map>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/format/entry_effects.h"
#include "wal/log/payload_journal.h"

namespace repotxn::txn {

absl::StatusOr<std::unique_ptr<wal::Replicator>> ReplicaRole::Replicate(
    StoreRoot& root, const Replication& replication, storage::MetadataStore* metadata,
    PayloadManager* payloads, std::unique_ptr<wal::LocalReplicator> local) {
  REPOTXN_DCHECK(log_ == nullptr);
  // Other nodes may still send payload while the store closes, which is to leave no journal.
  payloads->store()->set_journal(std::make_shared<wal::PayloadJournal>(
      root.file_system(), payloads->store()->root(),
      [&root] { return root.format_level() >= wal::kJournalFormatLevel && !root.is_closed(); }));
  wal::PayloadCopies::Options copies;
  copies.clock = root.clock();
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
  // Without threads, the caller decides what takes time.
  if (root.options().background_thread) options.trim_pause = absl::Milliseconds(120);
  options.on_era = [&root](uint32_t era) { root.EnterEra(era); };
  // The owner raises only members, and other nodes follow the log too.
  options.before_taking_level = [&root](wal::FormatLevel level) {
    const absl::Status raised = root.RaiseFormatLevel(level);
    if (raised.ok()) return absl::OkStatus();
    return absl::UnavailableError(
        absl::StrCat("cannot raise the format level: ", raised.message()));
  };
  auto sequenced = std::make_unique<wal::SequencedReplicator>(
      replication.sequencer, payload_copies_.get(), payloads->store(), std::move(local),
      std::move(options));
  log_ = sequenced.get();
  is_reader_ = replication.is_reader;
  levels_ = std::make_unique<LevelAgreement>(&root, replication, log_);
  return sequenced;
}

wal::Lsn ReplicaRole::PayloadMark(wal::Lsn applied) const {
  if (is_reader_) {
    // No commit has counted on the copy of a reader.
    const std::optional<wal::ReplicaRecord> record = log_->record();
    if (record && !record->HasReplica(log_->self())) return applied;
  }
  // A node may ask for the payload of any entry that the sequencer still has.
  return std::min(applied, trimmed_lsn());
}

void ReplicaRole::SharePacks(CommittedState& state, const wal::Manifest& manifest) {
  constexpr int64_t kPackBytesMin = 64 << 10;  // Most pushes are smaller, and pay nothing.
  constexpr uint64_t kPacksRememberedMax = 20'000;
  std::map<RepositoryId, wal::PartitionId> created;
  bool is_validated = false;
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* const create = std::get_if<wal::CreateRepository>(&operation))
      created[create->id] = create->partition;
    const auto* const pack = std::get_if<wal::AddPack>(&operation);
    if (pack == nullptr || pack->pack.size < kPackBytesMin) continue;
    // The names in an entry become paths, so an invalid one is left for the applier to refuse.
    if (!std::exchange(is_validated, true) && !ValidateManifest(manifest).ok()) return;
    // The journal restores a twin only under its own name.
    if (packs_followed_++ % kPacksRememberedMax == 0)
      twins_.emplace(state.file_system(), /*keeps_durable=*/true);
    const auto row = state.RowOf(pack->id, state.committed_lsn()).value_or(std::nullopt);
    const absl::Status shared = twins_->SharePayload(row ? row->partition : created[pack->id],
                                                     manifest.transaction_id, *pack);
    if (!shared.ok())
      storage::LogWarning(absl::StrCat("cannot share a pack between forks: ", shared.message()));
  }
}

}  // namespace repotxn::txn
