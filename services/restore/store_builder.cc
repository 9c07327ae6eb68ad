#include "services/restore/store_builder.h"

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/repack/derived_files.h"
#include "objects/repack/derived_watch.h"
#include "services/backup/backup_service.h"
#include "services/backup_directory/data_files.h"
#include "services/backup_directory/entry_stream.h"
#include "services/restore/log_replay.h"
#include "services/restore/restore_sources.h"
#include "services/scan/twin_packs.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"
#include "txn/apply/file_checksums.h"
#include "txn/apply/set_aside.h"
#include "txn/format/damage.h"
#include "txn/format/inventory.h"
#include "txn/format/layout.h"
#include "txn/retention/consumer_table.h"
#include "txn/state/file_hold.h"
#include "txn/state/inventory_table.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn::backup {
namespace {

constexpr int64_t kRestoredRowBatchBytes = 4 << 20;
// The packs of the archive that may collect on the disk before they go to a bucket.
constexpr int64_t kReplayedPackBytesMax = 32 << 20;

class StoreBuilder {
 public:
  StoreBuilder(Directory* directory, storage::FileSystem* store, const RestorePlan& plan,
               const RestoreFilter& filter, const BackupControl& control,
               cache::Offloader* offloader)
      : directory_(directory),
        offloader_(offloader),
        store_(store),
        plan_(plan),
        backup_(*plan.route.backup),
        filter_(filter),
        meter_(control),
        data_(directory),
        twins_(store) {}

  absl::StatusOr<BuiltStore> Run(const StoreId& incarnation) {
    // Without the last two, opening would look for lost empty directories.
    for (const storage::StorePath& path :
         {layout::Repositories(), layout::Payload(), layout::Staging(), layout::PendingDelete()}) {
      REPOTXN_RETURN_IF_ERROR(store_->MakeDirectory(path));
    }
    REPOTXN_RETURN_IF_ERROR(meter_.Begin("restoring the backup", backup_.info.bytes));
    REPOTXN_RETURN_IF_ERROR(WriteRows());
    REPOTXN_RETURN_IF_ERROR(WriteItems(backup_.files, /*is_bulk=*/false));
    REPOTXN_RETURN_IF_ERROR(WriteItems(backup_.bulk, /*is_bulk=*/true));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*store_, layout::RepositoryDirectories()));
    REPOTXN_RETURN_IF_ERROR(meter_.Begin("replaying the log"));
    REPOTXN_RETURN_IF_ERROR(Offload());
    REPOTXN_RETURN_IF_ERROR(Replay(incarnation));
    REPOTXN_RETURN_IF_ERROR(Offload());
    return std::move(built_);
  }

 private:
  absl::Status Offload() {
    offloaded_bytes_ = built_.bytes;
    for (const RepositoryId& id : std::exchange(filled_, {})) {
      if (offloader_ != nullptr) REPOTXN_RETURN_IF_ERROR(offloader_->Offload(store_, id));
    }
    return absl::OkStatus();
  }

  absl::Status WriteRows() {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto metadata,
        storage::MetadataStore::OpenWith(store_, layout::Metadata(),
                                         {.create_if_missing = true, .is_synchronous = true}));
    storage::MetadataBatch batch;
    int64_t batch_bytes = 0;
    wal::Positions named;
    const auto add = [&](absl::string_view key, absl::string_view value) -> absl::Status {
      if (key == kBackupConsumersKey) {
        REPOTXN_ASSIGN_OR_RETURN(named, wal::DecodePositions(value));
        return absl::OkStatus();
      }
      for (const absl::string_view name : kRetentionFileNames) {
        if (absl::StartsWith(key, kRetentionRowPrefix) &&
            key.substr(kRetentionRowPrefix.size()) == name) {
          return storage::WriteFile(*store_, layout::Metadata() / name, value);
        }
      }
      if (absl::StartsWith(key, "r/")) {
        const auto id = RepositoryId::FromBytes(key.substr(2));
        if (id.ok()) partitions_[*id] = PartitionInStoredRow(value);
      }
      if (filter_.KeepsRow(key)) batch.Put(key, value);
      batch_bytes += std::ssize(key) + std::ssize(value);
      if (batch_bytes < kRestoredRowBatchBytes) return absl::OkStatus();
      REPOTXN_RETURN_IF_ERROR(
          metadata->Write(std::exchange(batch, {}), storage::MetadataSync::kUnsynced));
      return meter_.Add(std::exchange(batch_bytes, 0));
    };
    REPOTXN_RETURN_IF_ERROR(VisitBackupRows(directory_, backup_, add));
    batch.Put(kFamilyKey, backup_.family.bytes());
    // No backup names later consumers, replicated ones, or those of other nodes.
    batch.Put(kRestoredConsumersKey, "");
    wal::Positions lost;
    for (const wal::ConsumerPosition& consumer : named.consumers)
      wal::AddLostConsumer(&lost, consumer.name, consumer.acknowledged.lsn);
    ConsumerTable positions(metadata.get(), std::move(lost));
    REPOTXN_RETURN_IF_ERROR(positions.AdvanceApplied(backup_.base, std::move(batch)).status());
    REPOTXN_RETURN_IF_ERROR(metadata->Close());
    return meter_.Add(batch_bytes);
  }

  absl::Status WriteItems(const std::vector<ChunkRef>& stream, bool is_bulk) {
    const auto in = DataReader::OpenStream(directory_, stream);
    while (true) {
      REPOTXN_ASSIGN_OR_RETURN(const bool at_end, in->AtEnd());
      if (at_end) return absl::OkStatus();
      REPOTXN_ASSIGN_OR_RETURN(const std::string record, in->ReadRecord());
      REPOTXN_ASSIGN_OR_RETURN(const Item item, DecodeItem(record));
      if (!filter_.KeepsFile(item.file.path)) {
        REPOTXN_RETURN_IF_ERROR(in->Skip(is_bulk ? 0 : item.file.size));
        REPOTXN_RETURN_IF_ERROR(meter_.Add(item.file.size));
        continue;
      }
      REPOTXN_RETURN_IF_ERROR(is_bulk ? WriteBulkItem(item) : WriteItem(item, in.get()));
    }
  }

  absl::Status WriteBulkItem(const Item& item) {
    const RepositoryFile file = SplitRepositoryFile(item.file.path);
    if (!filled_.contains(file.id)) REPOTXN_RETURN_IF_ERROR(Offload());
    filled_.insert(file.id);
    if (item.is_damaged) flagged_.emplace(file.id, file.name);
    const auto content = data_.Open(item.extent);
    absl::Status written = content.ok() ? WriteItem(item, content->get()) : content.status();
    if (written.ok()) return twins_.Share(partitions_[file.id], item.file.path, item.file.path);
    if (!absl::IsDataLoss(written) || file.name.empty()) return written;
    unreadable_[file.id].emplace(file.name, written.message());
    return storage::RemoveTree(*store_, item.file.path);
  }

  // The file system follows no symbolic link, so a link in the backup cannot redirect a write.
  absl::Status WriteItem(const Item& item, PieceReader* content) {
    const CopiedItem& file = item.file;
    if (file.kind == storage::FileKind::kSymlink) return store_->Symlink(file.target, file.path);
    if (file.kind == storage::FileKind::kDirectory) {
      return store_->MakeDirectory(file.path, file.mode | 0700);
    }
    REPOTXN_RETURN_IF_ERROR(WriteContent(file.path, file.mode, file.size, content));
    if (item.modified_ns == 0) return absl::OkStatus();
    return store_->SetModified(file.path, absl::FromUnixNanos(item.modified_ns));
  }

  absl::Status WriteContent(const storage::StorePath& path, uint32_t mode, int64_t size,
                            PieceReader* content) {
    REPOTXN_ASSIGN_OR_RETURN(const auto out,
                             store_->OpenForWrite(path, storage::OpenMode::kCreateNew, mode));
    const auto append = [&](absl::string_view piece) {
      REPOTXN_RETURN_IF_ERROR(out->Append(piece));
      return meter_.Add(std::ssize(piece));
    };
    REPOTXN_RETURN_IF_ERROR(content->Copy(size, append));
    ++built_.files;
    built_.bytes += size;
    return out->Close();
  }

  absl::Status Replay(const StoreId& incarnation) {
    LogReplay replay(store_, incarnation, backup_.format_level, backup_.base);
    if (offloader_ != nullptr) replay.RequireLevel(wal::kBucketFormatLevel);
    const auto add_entry = [&](wal::DecodedEntry entry, PieceReader* payload) {
      const bool has_many_packs =
          offloader_ != nullptr && built_.bytes - offloaded_bytes_ > kReplayedPackBytesMax;
      if (entry.lsn > backup_.end.lsn && (replay.is_full() || has_many_packs)) {
        REPOTXN_RETURN_IF_ERROR(replay.Apply());
        REPOTXN_RETURN_IF_ERROR(Offload());
      }
      REPOTXN_RETURN_IF_ERROR(PrepareEntry(&entry, payload));
      REPOTXN_RETURN_IF_ERROR(replay.Add(entry));
      return meter_.Add(0);
    };
    REPOTXN_RETURN_IF_ERROR(VisitPlannedEntries(directory_, plan_, add_entry));
    return replay.Apply([this](Store& store) { return Inspect(store); });
  }

  absl::Status Inspect(Store& store) {
    REPOTXN_RETURN_IF_ERROR(meter_.Begin("checking the repositories"));
    // The files must be on disk to be read. A repository that cannot be written is set aside.
    REPOTXN_RETURN_IF_ERROR(store.Checkpoint());
    RepositoryInspector inspector = BackupService::Of(store).source().inspector();
    CommittedState* const state = inspector.state();
    const ScopedSnapshot snapshot(state->registry());
    return state->VisitRows("r/", snapshot.lsn(), [&](const Row& stored) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const auto id, RepositoryId::FromBytes(stored.key.substr(2)));
      if (!filter_.Keeps(id)) return absl::OkStatus();
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow row, DecodeRepositoryRow(stored.value));
      const std::shared_ptr<RepositoryState> repository = state->OpenState(id, row);
      if (!repository->fault().ok()) built_.set_aside.insert(id);
      absl::Status checked = CheckRepository(inspector, *repository);
      if (!absl::IsDataLoss(checked)) return checked;
      built_.damaged[id] = {id, row.path, backup_.info.id, std::string(checked.message())};
      return absl::OkStatus();
    });
  }

  // kDataLoss if it is damaged.
  absl::Status CheckRepository(RepositoryInspector& inspector, RepositoryState& repository) {
    const RepositoryId& id = repository.id();
    REPOTXN_RETURN_IF_ERROR(meter_.Add(0));
    inspector.RepairAlternates(id);
    REPOTXN_ASSIGN_OR_RETURN(const auto inventory, repository.Inventory());
    for (const auto& [name, problem] : unreadable_[id]) {
      // The replay may have removed the pack.
      if (inventory && IsPackItem(name) && inventory->Find(name) == nullptr) continue;
      return absl::DataLossError(problem);
    }
    if (!inventory) {
      // Then only the backup's own findings can tell.
      const std::string recorded = RecordedDamage(backup_.info, id);
      if (!recorded.empty()) return absl::DataLossError(recorded);
      const auto flagged = flagged_.find(id);
      if (flagged == flagged_.end()) return absl::OkStatus();
      return absl::DataLossError(flagged->second + " was already damaged in the store");
    }
    const auto count = [this](int64_t bytes) { return meter_.Add(bytes); };
    REPOTXN_ASSIGN_OR_RETURN(const auto damage, inspector.CompareWithRecords(&repository, count));
    if (!damage.empty()) return absl::DataLossError(DamageLine(damage.front()));
    // Only intact derived files were uploaded, and the scrubber replaces the others.
    return offloader_ != nullptr ? CheckUploads(repository, *inventory)
                                 : RemoveDamagedIndexes(repository);
  }

  // The scan does not read evicted files. Their markers have the digests of what was uploaded.
  absl::Status CheckUploads(const RepositoryState& repository,
                            const RepositoryInventory& inventory) {
    EvictableFileSystem files(store_);
    for (const auto& [name, item] : inventory.items()) {
      if (!IsEvicted(files.OpenForRead(repository.directory() / name).status())) continue;
      REPOTXN_ASSIGN_OR_RETURN(const Bundle bundle,
                               files.ReadMarker(repository.id(), StemOfFile(name)));
      if (std::ranges::count(bundle.files, BundledFile{name, item}) > 0) continue;
      return absl::DataLossError(DamageLine(MakeDamage(DamageKind::kChanged, name)));
    }
    return absl::OkStatus();
  }

  // No inventory names derived files, so a backup copies them as they are. Housekeeping writes new
  // ones.
  absl::Status RemoveDamagedIndexes(const RepositoryState& repository) {
    const storage::StorePath& directory = repository.directory();
    if (!objects::DerivedWatch(store_).HasDamage(directory / "objects", repository.format()))
      return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto files, objects::ListDerivedFiles(*store_, directory));
    for (const std::string& file : files)
      REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*store_, directory / file));
    return absl::OkStatus();
  }

  absl::Status PrepareEntry(wal::DecodedEntry* entry, PieceReader* payload) {
    const std::vector<wal::PayloadFile> stored = PayloadFilesBeside(entry->manifest);
    filter_.Apply(entry);
    std::set<uint32_t> needed;
    for (const wal::PayloadFile& file : PayloadFilesBeside(entry->manifest)) {
      needed.insert(file.index);
    }
    for (const wal::PayloadFile& file : stored) {
      if (!needed.contains(file.index)) {
        REPOTXN_RETURN_IF_ERROR(payload->Skip(file.size));
        continue;
      }
      const auto path = wal::PayloadPath(layout::Payload(), entry->transaction_id, file.index);
      REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*store_, path.Parent()));
      REPOTXN_RETURN_IF_ERROR(WriteContent(path, 0444, file.size, payload));
    }
    REPOTXN_RETURN_IF_ERROR(SharePayload(entry->manifest));
    // A repository that was given back has left the store, and the copy may have only part of it.
    for (wal::Operation& operation : entry->manifest.operations) {
      if (const auto* const pack = std::get_if<wal::AddPack>(&operation)) filled_.insert(pack->id);
      if (auto* const remove = std::get_if<wal::RemoveRepository>(&operation)) {
        remove->released_to.clear();
      }
    }
    return absl::OkStatus();
  }

  absl::Status SharePayload(const wal::Manifest& manifest) {
    for (const wal::Operation& operation : manifest.operations) {
      if (const auto* const created = std::get_if<wal::CreateRepository>(&operation))
        partitions_[created->id] = created->partition;
      const auto* const pack = std::get_if<wal::AddPack>(&operation);
      if (pack == nullptr) continue;
      REPOTXN_RETURN_IF_ERROR(
          twins_.SharePayload(partitions_[pack->id], manifest.transaction_id, *pack));
    }
    return absl::OkStatus();
  }

  Directory* const directory_;
  cache::Offloader* const offloader_;
  // The repositories that have got packs since the last Offload(), and the bytes written by then.
  std::set<RepositoryId> filled_;
  int64_t offloaded_bytes_ = 0;
  storage::FileSystem* const store_;
  const RestorePlan& plan_;
  const Descriptor& backup_;
  const RestoreFilter& filter_;
  ProgressMeter meter_;
  DataReader data_;
  TwinPacks twins_;
  absl::flat_hash_map<RepositoryId, wal::PartitionId> partitions_;
  // The first file of each repository that the backup has found damaged.
  std::map<RepositoryId, std::string> flagged_;
  // The files that could not be read from the backup, and why.
  std::map<RepositoryId, std::map<std::string, std::string>> unreadable_;
  BuiltStore built_;
};

}  // namespace

absl::StatusOr<BuiltStore> BuildStore(Directory* directory, storage::FileSystem* store,
                                      const StoreId& incarnation, const RestorePlan& plan,
                                      const RestoreFilter& filter, const BackupControl& control,
                                      cache::Offloader* offloader) {
  return StoreBuilder(directory, store, plan, filter, control, offloader).Run(incarnation);
}

absl::Status GraftRepositories(storage::FileSystem* store, const storage::StorePath& other,
                               const std::set<RepositoryId>& ids) {
  using storage::MetadataStore;
  const MetadataStore::OpenOptions options{.is_synchronous = true};
  REPOTXN_ASSIGN_OR_RETURN(
      const auto from, MetadataStore::OpenWith(store, other / layout::Metadata().text(), options));
  REPOTXN_ASSIGN_OR_RETURN(const auto to,
                           MetadataStore::OpenWith(store, layout::Metadata(), options));
  for (const RepositoryId& id : ids) {
    const storage::StorePath directory = layout::RepositoryDirectory(id);
    REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(*store, directory));
    REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(*store, directory.Parent()));
    REPOTXN_RETURN_IF_ERROR(store->Rename(other / directory.text(), directory));
    // These rows describe the directory. All others are the same in both stores.
    storage::MetadataBatch batch;
    for (const std::string& prefix : {InventoryKey(id), RemovedPackKey(id, ""), SetAsidePrefix(id),
                                      absl::StrCat(kFileChecksumPrefix, id.bytes())}) {
      const std::string end = storage::PrefixEnd(prefix);
      batch.DeleteRange(prefix, end);
      REPOTXN_RETURN_IF_ERROR(from->Scan(prefix, end, [&batch](auto key, auto value) {
        batch.Put(key, value);
        return true;
      }));
    }
    REPOTXN_RETURN_IF_ERROR(to->Write(batch, storage::MetadataSync::kUnsynced));
  }
  REPOTXN_RETURN_IF_ERROR(from->Close());
  return to->Close();
}

}  // namespace repotxn::txn::backup
