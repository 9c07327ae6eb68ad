// The steps, and what a crash during each leaves:
//   1  Read the log and check that meta/ is damaged. Nothing has changed.
//   2  Write the log's net effect into the directories, and a new catalogue into staging/. The log
//      and meta/ are untouched, so the next run computes the same.
//   3  Save the notes, sync everything, move meta/ to lost-found/ and the new catalogue into its
//      place. Until the second rename, the next run starts over.
//   4  Open and close the store, and remove the notes. While they exist, the next run does only
//   this.

#include "txn/rebuild_catalogue.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "refs/ref_backend.h"
#include "services/repair/rebuild_directories.h"
#include "services/repair/rebuild_mark.h"
#include "services/repair/rebuild_rows.h"
#include "services/repair/retained_log.h"
#include "storage/fs/private_modes.h"
#include "storage/log.h"
#include "storage/os/lock_holders.h"
#include "storage/status_macros.h"
#include "txn/commit/feature_level.h"
#include "txn/commit/outcome_expiry.h"
#include "txn/format/layout.h"
#include "txn/format/store_file.h"
#include "txn/format/transaction_id.h"
#include "txn/packs/evictable_file_system.h"
#include "txn/retention/consumer_table.h"
#include "txn/state/open_checks.h"
#include "txn/state/stored_level.h"
#include "wal/log/positions.h"

namespace repotxn::txn {
namespace {

constexpr size_t kRebuiltRowsPerBatch = 4096;

storage::StorePath RebuiltMetadata() { return layout::Staging() / "rebuilt-meta"; }
storage::StorePath RebuildNotes() { return layout::LostFound() / "rebuild-catalogue-unfinished"; }

absl::StatusOr<std::unique_ptr<storage::FileLock>> LockForRebuild(storage::FileSystem& fs) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string store_file,
                           storage::ReadFile(fs, layout::StoreFile()));
  REPOTXN_RETURN_IF_ERROR(ParseStoreFile(store_file).status());
  for (const storage::StorePath& marker : {layout::NodeFile(), layout::CopyMarker()}) {
    REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(fs, marker));
    if (!exists) continue;
    return absl::FailedPreconditionError(
        "this directory belongs to a cluster node, whose catalogue must match the other nodes': "
        "expected a single-node store; use `cluster repair` or `cluster replace`");
  }
  REPOTXN_RETURN_IF_ERROR(CheckStoreFileCopy(fs, store_file));
  return fs.Lock(layout::LockFile(), absl::StrCat(storage::CurrentProcessId(), "\n"));
}

// kDataLoss if meta/ is intact enough to show that the log was cut short.
absl::StatusOr<bool> IsCatalogueIntact(storage::FileSystem& fs,
                                       const std::vector<wal::ScannedFile>& files,
                                       const wal::LogPosition& end) {
  const auto metadata =
      storage::MetadataStore::OpenWith(&fs, layout::Metadata(), {.start_read_only = true});
  const auto positions = metadata.ok() ? ConsumerTable::Load(metadata->get()) : metadata.status();
  if (absl::IsDataLoss(positions.status())) return false;
  REPOTXN_RETURN_IF_ERROR(positions.status());
  REPOTXN_RETURN_IF_ERROR(CheckLogReachesRows(**metadata, end.lsn));
  if (positions->applied.lsn > end.lsn) {
    return absl::DataLossError(absl::StrCat("log/ ends at LSN ", end.lsn.value(),
                                            " but meta/ is at LSN ", positions->applied.lsn.value(),
                                            ": the log is damaged"));
  }
  absl::Status status = CheckCleanMarker(fs, positions->applied).status();
  status.Update(
      wal::PlanRecovery(wal::LowWaterMark(*positions), positions->applied, files).status());
  if (!absl::IsDataLoss(status)) REPOTXN_RETURN_IF_ERROR(status);
  return status.ok();
}

std::vector<std::string> NotesOnLosses(wal::Lsn start) {
  std::vector<std::string> notes = {"lost: consumers, with the events that they had not received",
                                    "lost: outcomes of transactions that changed nothing"};
  notes.emplace_back("lost: checksums of refs and files; the next check records new ones");
  if (start == wal::Lsn::Zero()) return notes;
  notes.emplace_back(
      "lost: inventories, so a ref or file that was lost earlier goes unnoticed; keep the older "
      "backups");
  for (const absl::string_view what :
       {"keys last written", "outcomes and request ids", "names of repositories deleted",
        "partition numbers assigned", "unwritten changes of set-aside repositories"}) {
    notes.push_back(absl::StrCat("lost: ", what, " up to LSN ", start.value()));
  }
  return notes;
}

bool MayHaveMarkers(EvictableFileSystem& fs, const RepositoryId& id) {
  const absl::StatusOr<LocalBundles> bundles = fs.ListBundles(id);
  return !bundles.ok() ||
         std::ranges::any_of(*bundles, [](const auto& each) { return each.second.has_marker; });
}

// The lowest level that can express what is on the disk. `stored` is the level of the store.
absl::StatusOr<wal::FormatLevel> LevelOfContent(EvictableFileSystem& fs, const RetainedLog& log,
                                                wal::FormatLevel stored) {
  const std::string prefix = PathKey("");
  wal::FormatLevel level = wal::kBaseFormatLevel;
  for (const auto& [key, row] : log.rows) {
    if (absl::string_view bytes = key; row.value && absl::ConsumePrefix(&bytes, "r/")) {
      REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(bytes));
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefBackend* const backend,
                               refs::RefBackend::Detect(fs, layout::RepositoryDirectory(id)));
      level = std::max(level, wal::FormatLevelOf(backend->format()));
      if (stored >= wal::kCompactFormatLevel && level < wal::kBucketFormatLevel &&
          MayHaveMarkers(fs, id))
        level = wal::kBucketFormatLevel;
    }
    absl::string_view path = key;
    if (!row.value || !absl::ConsumePrefix(&path, prefix)) continue;
    level = std::max(level, wal::FormatLevelOfPath(path));
  }
  return level;
}

absl::Status WriteRebuiltMetadata(storage::FileSystem& fs, const RetainedLog& log, absl::Time now,
                                  storage::MetadataBatch batch) {
  REPOTXN_ASSIGN_OR_RETURN(const auto metadata,
                           storage::MetadataStore::Open(&fs, RebuiltMetadata()));
  for (const auto& [key, row] : log.rows) {
    if (row.value) batch.Put(key, WithVersion(row.version, *row.value));
    if (batch.edits().size() < kRebuiltRowsPerBatch) continue;
    REPOTXN_RETURN_IF_ERROR(
        metadata->Write(std::exchange(batch, {}), storage::MetadataSync::kUnsynced));
  }
  // Any transaction so far may have had a row that is lost now.
  batch.Put(kForgottenKey, absl::StrCat(absl::ToUnixNanos(std::max(now, log.newest_time)) + 1));
  PutRebuildMark({log.end.lsn, now}, &batch);
  batch.Put(kPositionsKey, wal::EncodePositions({log.end, {}}));
  batch.Put(kLostConsumersPrefix, "");
  REPOTXN_RETURN_IF_ERROR(metadata->Write(batch, storage::MetadataSync::kUnsynced));
  return metadata->Close();
}

absl::Status InstallRebuiltMetadata(storage::FileSystem& fs, std::vector<std::string> notes) {
  REPOTXN_ASSIGN_OR_RETURN(const bool has_old, storage::Exists(fs, layout::Metadata()));
  storage::StorePath old;
  bool is_taken = has_old;
  for (int n = 1; is_taken; ++n) {
    old = layout::LostFound() / absl::StrCat(kOldCataloguePrefix, n);
    REPOTXN_ASSIGN_OR_RETURN(is_taken, storage::Exists(fs, old));
  }
  if (has_old) notes.push_back(absl::StrCat("kept: the old meta/ is in ", old.text()));
  // A note may quote a file name, which can hold any byte but NUL.
  REPOTXN_RETURN_IF_ERROR(
      storage::WriteFile(fs, RebuildNotes(), absl::StrJoin(notes, std::string(1, '\0'))));
  // The new applied position promises that the directories are durable.
  REPOTXN_RETURN_IF_ERROR(fs.SyncAll());
  if (has_old) {
    REPOTXN_RETURN_IF_ERROR(fs.Rename(layout::Metadata(), old));
    REPOTXN_RETURN_IF_ERROR(fs.SyncAll());
  }
  REPOTXN_RETURN_IF_ERROR(fs.Rename(RebuiltMetadata(), layout::Metadata()));
  return fs.SyncAll();
}

// Steps 1 to 3.
absl::Status ReplaceCatalogue(EvictableFileSystem& fs, storage::Random& random, absl::Time now) {
  REPOTXN_ASSIGN_OR_RETURN(const auto lock, LockForRebuild(fs));
  // A killed process may have left the log's last group unsynced.
  REPOTXN_RETURN_IF_ERROR(fs.SyncAll());
  const auto files = wal::ScanLog(&fs, layout::Log());
  if (absl::IsNotFound(files.status())) return absl::DataLossError("log/ is missing");
  REPOTXN_RETURN_IF_ERROR(files.status());
  REPOTXN_ASSIGN_OR_RETURN(RetainedLog log, ReadRetainedLog(&fs, *files));
  const absl::Status clean = CheckCleanMarker(fs, log.end).status();
  if (absl::IsDataLoss(clean)) {
    return absl::DataLossError(
        absl::StrCat("log/ ends at LSN ", log.end.lsn.value(),
                     ", which does not match CLEAN: one of them is damaged"));
  }
  REPOTXN_RETURN_IF_ERROR(clean);
  REPOTXN_ASSIGN_OR_RETURN(const bool is_intact, IsCatalogueIntact(fs, *files, log.end));
  if (is_intact) {
    REPOTXN_ASSIGN_OR_RETURN(const bool is_unfinished, storage::Exists(fs, RebuildNotes()));
    if (is_unfinished) return absl::OkStatus();
    return absl::FailedPreconditionError(
        "meta/ is intact, and a rebuild would lose data: expected a lost or damaged catalogue");
  }

  REPOTXN_RETURN_IF_ERROR(storage::RemoveTree(fs, layout::Staging()));
  for (const auto& directory : {layout::Staging(), RebuiltMetadata(), layout::LostFound(),
                                layout::Payload(), layout::Repositories()}) {
    REPOTXN_RETURN_IF_ERROR(
        storage::MakeDirectories(fs, directory, storage::kPrivateDirectoryMode));
  }
  REPOTXN_RETURN_IF_ERROR(storage::MakeDirectories(fs, layout::RepositoryDirectories()));
  std::vector<std::string> notes = NotesOnLosses(log.start);
  // With only some of these records, a sweep would take the other objects for garbage. The markers
  // still name them, and a new attachment copies them to a generation of its own.
  // Each new derived file deletes such a record, even in a store without a bucket.
  const bool had_bucket_rows = std::ranges::any_of(
      log.rows, [](const auto& row) { return IsBucketRow(row.first) && row.second.value; });
  std::erase_if(log.rows, [](const auto& row) { return IsBucketRow(row.first); });
  DirectoryRebuilder directories(&fs, &log, &notes);
  storage::MetadataBatch rows;
  REPOTXN_RETURN_IF_ERROR(directories.WriteRepositories(DrawTransactionId(random, now), &rows));
  REPOTXN_RETURN_IF_ERROR(CompleteRowsFromDisk(&fs, &log, &notes));
  REPOTXN_ASSIGN_OR_RETURN(const wal::FormatLevel stored, ReadStoredLevel(fs));
  REPOTXN_ASSIGN_OR_RETURN(const wal::FormatLevel content, LevelOfContent(fs, log, stored));
  // What was found on disk has not been through a commit, which would have raised the level.
  if (content > wal::kBaseFormatLevel) REPOTXN_RETURN_IF_ERROR(RaiseStoredLevel(fs, content));
  const bool is_compact = stored >= wal::kCompactFormatLevel;
  if (is_compact) rows.Put(kFeatureLevelKey, absl::StrCat(content));
  // The compact level hides whether there was a bucket, so only a whole log can rule that out.
  const bool is_unknown = is_compact && log.start != wal::Lsn::Zero();
  if (is_unknown || had_bucket_rows || (is_compact ? content : stored) >= wal::kBucketFormatLevel)
    notes.emplace_back(
        "lost: the records of the bucket, if there was one; start with the same --bucket, and keep "
        "its old objects until `bucket upload` has succeeded");
  REPOTXN_RETURN_IF_ERROR(directories.AlignConfigs());
  REPOTXN_RETURN_IF_ERROR(directories.WritePaths());
  REPOTXN_RETURN_IF_ERROR(WriteRebuiltMetadata(fs, log, now, std::move(rows)));
  return InstallRebuiltMetadata(fs, std::move(notes));
}

absl::StatusOr<RebuildReport> FinishRebuild(const Environment& environment, StoreOptions options) {
  storage::FileSystem& fs = *environment.file_system;
  options.create_if_missing = false;
  options.background_thread = false;
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<Store> store, Store::Open(environment, options));
  REPOTXN_ASSIGN_OR_RETURN(const auto live, store->ListRepositories("", "", INT32_MAX));
  REPOTXN_ASSIGN_OR_RETURN(const auto deleted, store->ListDeletedRepositories());
  REPOTXN_ASSIGN_OR_RETURN(const std::string notes, storage::ReadFile(fs, RebuildNotes()));
  // A repository that fails its scan is served without an inventory, and `status` lists it.
  if (const absl::Status taken = store->EstablishInventories(); !taken.ok()) {
    storage::LogWarning(taken.message());
  }
  REPOTXN_RETURN_IF_ERROR(store->Close());
  REPOTXN_RETURN_IF_ERROR(fs.Remove(RebuildNotes()));
  REPOTXN_RETURN_IF_ERROR(fs.SyncDirectory(layout::LostFound()));
  return RebuildReport{store->committed_lsn(), std::ssize(live), std::ssize(deleted),
                       absl::StrSplit(notes, '\0')};
}

}  // namespace

absl::StatusOr<RebuildReport> RebuildCatalogue(const Environment& environment,
                                               const StoreOptions& options) {
  if (environment.file_system == nullptr || environment.replication != nullptr ||
      environment.open_metadata) {
    return absl::InvalidArgumentError(
        "cannot rebuild: expected a file system, one node and the default metadata store");
  }
  storage::Clock* const clock =
      environment.clock != nullptr ? environment.clock : storage::Clock::System();
  storage::Random* const random =
      environment.random != nullptr ? environment.random : storage::SystemRandom();
  EvictableFileSystem files(environment.file_system);
  REPOTXN_RETURN_IF_ERROR(ReplaceCatalogue(files, *random, clock->Now()));
  return FinishRebuild(environment, options);
}

}  // namespace repotxn::txn
