// Builds a store from a backup and the archive.
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "services/backup.h"
#include "services/backup/backup_source.h"
#include "services/backup/data_files.h"
#include "services/backup/entry_stream.h"
#include "services/backup/log_replay.h"
#include "services/backup/restore_filter.h"
#include "services/backup/restore_plan.h"
#include "services/backup/restore_target.h"
#include "storage/kv/metadata_store.h"
#include "storage/posix_file_system.h"
#include "storage/random.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "txn/retention/consumer_table.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn {
namespace backup {
namespace {

constexpr int64_t kRestoredRowBatchBytes = 4 << 20;

class StoreBuilder {
 public:
  StoreBuilder(storage::FileSystem* directory, storage::FileSystem* store, const RestorePlan& plan,
               const RestoreFilter& filter, const BackupControl& control)
      : directory_(directory),
        store_(store),
        plan_(plan),
        backup_(*plan.route.backup),
        filter_(filter),
        meter_(control),
        data_(directory) {}

  absl::StatusOr<RestoreReport> Run() {
    report_.backup = backup_.info.id;
    report_.lsn = plan_.lsn;
    report_.time = plan_.time;
    report_.entries_replayed = plan_.lsn.value() - backup_.end.lsn.value();
    report_.source_incarnation = backup_.info.incarnation;
    report_.incarnation = storage::NewId<StoreId>(*storage::SystemRandom());
    report_.warnings = plan_.warnings;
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
    REPOTXN_RETURN_IF_ERROR(Replay());
    REPOTXN_RETURN_IF_ERROR(meter_.Begin("syncing"));
    return std::move(report_);
  }

 private:
  absl::Status WriteRows() {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto metadata,
        storage::MetadataStore::OpenWith(store_, layout::Metadata(),
                                         {.create_if_missing = true, .is_synchronous = true}));
    storage::MetadataBatch batch;
    int64_t batch_bytes = 0;
    const auto add = [&](absl::string_view key, absl::string_view value) {
      for (const absl::string_view name : kRetentionFileNames) {
        if (absl::StartsWith(key, kRetentionRowPrefix) &&
            key.substr(kRetentionRowPrefix.size()) == name) {
          return storage::WriteFile(*store_, layout::Metadata() / name, value);
        }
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
    ConsumerTable positions(metadata.get(), wal::Positions());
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
      REPOTXN_ASSIGN_OR_RETURN(const auto content, data_.Open(item.extent));
      REPOTXN_RETURN_IF_ERROR(WriteItem(item, is_bulk ? content.get() : in.get()));
    }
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
    ++report_.files;
    report_.bytes += size;
    return out->Close();
  }

  absl::Status Replay() {
    LogReplay replay(store_, report_.incarnation, backup_.format_level, backup_.base);
    const auto add_entry = [&](wal::DecodedEntry entry, PieceReader* payload) {
      if (entry.lsn > backup_.end.lsn && replay.is_full()) {
        REPOTXN_RETURN_IF_ERROR(replay.Apply());
      }
      REPOTXN_RETURN_IF_ERROR(PrepareEntry(&entry, payload));
      REPOTXN_RETURN_IF_ERROR(replay.Add(entry));
      return meter_.Add(0);
    };
    REPOTXN_RETURN_IF_ERROR(VisitPlannedEntries(directory_, plan_, add_entry));
    REPOTXN_RETURN_IF_ERROR(replay.Apply());
    if (replay.repositories_set_aside() > 0) {
      report_.warnings.push_back(absl::StrCat("repositories that cannot be written are set aside: ",
                                              replay.repositories_set_aside()));
    }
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
    // A repository that was given back has left the store, and the copy may have only part of it.
    for (wal::Operation& operation : entry->manifest.operations) {
      if (auto* const remove = std::get_if<wal::RemoveRepository>(&operation)) {
        remove->released_to.clear();
      }
    }
    return absl::OkStatus();
  }

  storage::FileSystem* const directory_;
  storage::FileSystem* const store_;
  const RestorePlan& plan_;
  const Descriptor& backup_;
  const RestoreFilter& filter_;
  ProgressMeter meter_;
  DataReader data_;
  RestoreReport report_;
};

// Removes the directory `path` if it is empty.
absl::Status RemoveHostDirectory(const std::string& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, storage::OpenPosixFileSystem(path));
  REPOTXN_ASSIGN_OR_RETURN(const std::string real, fs->AbsolutePath(storage::StorePath()));
  REPOTXN_ASSIGN_OR_RETURN(const auto parent, storage::OpenPosixFileSystem(real + "/.."));
  REPOTXN_ASSIGN_OR_RETURN(const auto name,
                           storage::StorePath::Parse(real.substr(real.rfind('/') + 1)));
  return parent->RemoveDirectory(name);
}

}  // namespace
}  // namespace backup

absl::StatusOr<RestoreReport> RestoreBackup(storage::FileSystem* directory,
                                            storage::FileSystem* target,
                                            const RestoreOptions& options) {
  using backup::DirectoryIndex;
  using backup::DirectorySession;
  backup::RestoreTarget output(target);
  REPOTXN_RETURN_IF_ERROR(output.Check());
  REPOTXN_RETURN_IF_ERROR(backup::CheckBackupDirectory(directory));
  REPOTXN_ASSIGN_OR_RETURN(const auto session,
                           DirectorySession::Begin(directory, DirectorySession::Purpose::kRead));
  REPOTXN_ASSIGN_OR_RETURN(const auto index,
                           DirectoryIndex::Load(directory, DirectoryIndex::Scope::kAll));
  REPOTXN_ASSIGN_OR_RETURN(const auto plan, backup::PlanRestore(directory, index, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto filter,
                           backup::RestoreFilter::Create(directory, plan, options.only_repository));
  absl::StatusOr<RestoreReport> report = [&]() -> absl::StatusOr<RestoreReport> {
    REPOTXN_RETURN_IF_ERROR(output.Begin());
    REPOTXN_ASSIGN_OR_RETURN(
        RestoreReport built,
        backup::StoreBuilder(directory, output.work(), plan, filter, options.control).Run());
    REPOTXN_RETURN_IF_ERROR(output.Finish());
    return built;
  }();
  if (report.ok()) return report;
  backup::WarnOnFailure("cannot remove the unfinished restore", output.Abandon());
  if (!absl::IsDataLoss(report.status())) return report;
  return absl::DataLossError(absl::StrCat("cannot restore from backup ", plan.route.backup->info.id,
                                          ": ", report.status().message(),
                                          ". `backup verify` shows what can still be restored"));
}

absl::StatusOr<RestoreReport> RestoreBackup(const std::string& directory, const std::string& target,
                                            const RestoreOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto source, backup::OpenBackupDirectory(directory));
  if (target.empty() || backup::IsHostPathWithin(target, directory)) {
    return absl::InvalidArgumentError(
        "invalid target: expected a directory outside the backup directory");
  }
  const bool is_new = absl::IsNotFound(storage::OpenPosixFileSystem(target).status());
  REPOTXN_RETURN_IF_ERROR(storage::MakeRootDirectory(target));
  REPOTXN_ASSIGN_OR_RETURN(const auto fs, storage::OpenPosixFileSystem(target));
  absl::StatusOr<RestoreReport> report = RestoreBackup(source.get(), fs.get(), options);
  if (!report.ok() && is_new) {
    backup::WarnOnFailure("cannot remove the target directory",
                          backup::RemoveHostDirectory(target));
  }
  return report;
}

}  // namespace repotxn::txn
