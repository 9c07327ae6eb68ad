#include "services/backup/backup_service.h"

#include <algorithm>
#include <stop_token>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "services/backup/backup_writer.h"
#include "services/backup_directory/directory_index.h"
#include "services/backup_directory/history_tree.h"
#include "storage/bucket/long_command.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/retention/log_holds.h"
#include "txn/state/file_hold.h"

namespace repotxn::txn {
namespace {

constexpr absl::Duration kStartingPointRetryDelay = absl::Minutes(10);
// How long a bucket that does not answer delays closing the store.
constexpr absl::Duration kLastArchivePatience = absl::Seconds(3);
// This is well above the free space at which a cache begins to evict.
constexpr int64_t kAmpleFreeBytes = 256 << 20;
constexpr absl::Duration kHurriedArchiveDelay = absl::Milliseconds(250);

std::string DamagedPathsText(CommittedState* state, const std::vector<RepositoryId>& ids) {
  constexpr size_t kShownMax = 10;
  const ScopedSnapshot snapshot(state->registry());
  std::string text;
  for (size_t i = 0; i < std::min(ids.size(), kShownMax); ++i) {
    const auto row = state->RowOf(ids[i], snapshot.lsn()).value_or(std::nullopt);
    absl::StrAppend(&text, i == 0 ? "" : ", ", row ? row->path : ids[i].ToHex());
  }
  if (ids.size() > kShownMax) absl::StrAppend(&text, " and ", ids.size() - kShownMax, " more");
  return text;
}

}  // namespace

BackupService::BackupService(StoreRoot* root, CommittedState* state, NodeRole* role,
                             EntryApplier* applier, CommitPipeline* pipeline,
                             Checkpointer* checkpointer, ConsumerTable* positions)
    : source_(root, state, role, applier, pipeline, checkpointer, positions),
      history_(&source_),
      archiver_(&source_),
      watch_(&source_, &history_) {}

void BackupService::Start() {
  // The store has to open even on a full disk, so failures are only logged.
  backup::WarnOnFailure("cannot read the status of backups", source_.LoadStatus());
  RemoveBackupHolds();
  if (!is_archiving()) return;
  backup::WarnOnFailure("cannot keep the log for the archive", archiver_.EnsureHold().status());
  StartWorker();
}

void BackupService::Watch(const std::string& directory, absl::Duration age_max) {
  watch_.Configure(directory, age_max);
  if (!directory.empty()) StartWorker();
}

void BackupService::StartWorker() {
  if (!source_.root()->options().background_thread) return;
  worker_.StartAtOpening([this] {
    for (absl::Duration left; worker_.Wait(left);) {
      RunRound();
      const storage::MutexLock lock(&mutex_);
      left = archive_at_ - source_.root()->clock()->Monotonic();
    }
  });
}

void BackupService::RemoveBackupHolds() {
  for (const wal::ConsumerPosition& hold : source_.positions()->positions().consumers) {
    if (!absl::StartsWith(hold.name, kBackupHoldPrefix)) continue;
    backup::WarnOnFailure("cannot release the log of an interrupted backup",
                          source_.positions()->Remove(hold.name));
  }
}

void BackupService::Stop() {
  worker_.RequestStop();
  closing_.request_stop();
  {
    const storage::MutexLock lock(&mutex_);
    while (running_ > 0) changed_.Wait(&mutex_);
  }
  worker_.Stop();
  if (!is_archiving()) return;
  const storage::MutexLock lock(&archive_mutex_);
  backup::WarnOnFailure("the end of the log will be archived at the next start",
                        Archive(/*is_last=*/true));
}

void BackupService::ArchiveLastEntries() {
  if (!is_archiving()) return;
  const storage::MutexLock lock(&archive_mutex_);
  if (!source_.status().archive_error.empty()) return;
  backup::WarnOnFailure("the last entries will be archived at the next start",
                        Archive(/*is_last=*/true));
}

absl::Status BackupService::RunBackgroundWork() {
  if (closing_.stop_requested()) return absl::OkStatus();
  if (is_archiving()) HurryIfSpaceIsShort();
  if (!source_.root()->options().background_thread && !watch_.directory().empty()) RunRound();
  return archiver_.LimitLag();
}

// Until an entry is archived, its payload keeps evicted and replaced packs on the disk.
void BackupService::HurryIfSpaceIsShort() {
  const absl::StatusOr<int64_t> free_bytes = source_.root()->file_system()->FreeBytes();
  if (!free_bytes.ok()) return;
  const auto hold = source_.positions()->Find(kArchiveHold);
  const bool is_behind = hold && hold->acknowledged.lsn < source_.state()->committed_lsn();
  const absl::Duration soon = source_.root()->clock()->Monotonic() + kHurriedArchiveDelay;
  const bool is_failing = !source_.status().archive_error.empty();
  const storage::MutexLock lock(&mutex_);
  free_bytes_max_ = std::max(free_bytes_max_, *free_bytes);
  // Large pushes can pass any fixed mark in one step, so losing half of the space counts too.
  const bool is_short = *free_bytes < std::max(kAmpleFreeBytes, free_bytes_max_ / 2);
  if (!is_short || !is_behind || is_failing || archive_at_ <= soon) return;
  archive_at_ = soon;
  worker_.Wake();
}

absl::StatusOr<BackupInfo> BackupService::Create(const std::string& directory,
                                                 const CreateBackupOptions& options) {
  return RunBackup(directory, nullptr, options, /*is_requested=*/true);
}

absl::StatusOr<BackupInfo> BackupService::Create(storage::FileSystem* directory,
                                                 const CreateBackupOptions& options) {
  return RunBackup("", backup::DirectoryOnDisk(directory).get(), options, /*is_requested=*/true);
}

absl::StatusOr<BackupInfo> BackupService::RunBackup(const std::string& path,
                                                    backup::Directory* directory,
                                                    const CreateBackupOptions& options,
                                                    bool is_requested) {
  {
    const storage::MutexLock lock(&mutex_);
    if (closing_.stop_requested()) return absl::UnavailableError("store is closed");
    if (running_++ == 0) RemoveBackupHolds();
  }
  source_.UpdateStatus([](BackupStatus& status) { ++status.backups_running; });
  const auto leave = absl::MakeCleanup([this] {
    source_.UpdateStatus([](BackupStatus& status) { --status.backups_running; });
    const storage::MutexLock lock(&mutex_);
    --running_;
    changed_.SignalAll();
  });

  // The store of a new cluster is really empty. Only its owner passes the barrier.
  if (source_.is_empty_node() && !options.is_caught_up &&
      !(source_.is_replica() && source_.log()->ReadBarrier().ok())) {
    return absl::UnavailableError(
        "this node does not have the store yet; wait until it is ready, or ask another node");
  }

  storage::CancellationSource either;
  const auto cancel = [&either] { either.request_stop(); };
  const std::stop_callback on_close(closing_.get_token(), cancel);
  const std::stop_callback on_request(options.control.cancellation, cancel);
  const CreateBackupOptions limited{options.full, {options.control.progress, either.get_token()}};
  const absl::StatusOr<BackupInfo> written = [&]() -> absl::StatusOr<BackupInfo> {
    const storage::LongCommand patient;
    std::unique_ptr<backup::Directory> opened;
    if (directory == nullptr) {
      REPOTXN_ASSIGN_OR_RETURN(opened, source_.OpenDirectory(path, either.get_token()));
      directory = opened.get();
    }
    REPOTXN_RETURN_IF_ERROR(source_.ClaimHistory(directory, is_requested).status());
    REPOTXN_ASSIGN_OR_RETURN(BackupInfo info,
                             backup::WriteBackup(&source_, &history_, directory, limited));
    // No history is abandoned before the chosen one has a complete backup.
    if (options.supersede && info.damaged_source.empty()) {
      REPOTXN_RETURN_IF_ERROR(watch_.Supersede(directory));
    }
    return info;
  }();

  absl::Status status = written.status();
  if (absl::IsCancelled(status)) {
    return closing_.stop_requested() ? absl::UnavailableError("store is closing") : status;
  }
  if (written.ok() && !written->damaged_source.empty()) {
    status = absl::DataLossError(absl::StrCat(
        "backup ", written->id, " was written, but ", written->damaged_source,
        " is damaged in the store; keep the earlier backups and verify the store. Damaged: ",
        DamagedPathsText(source_.state(), written->damaged_repositories)));
  }
  NoteResult(written, status);
  if (written.ok()) LookAtDirectory(/*is_thorough=*/true);
  REPOTXN_RETURN_IF_ERROR(status);
  return *written;
}

void BackupService::NoteResult(const absl::StatusOr<BackupInfo>& written,
                               const absl::Status& result) {
  const absl::Time now = source_.root()->clock()->Now();
  source_.UpdateStatus([&](BackupStatus& status) {
    status.last_error = std::string(result.message());
    status.last_error_time = result.ok() ? absl::InfinitePast() : now;
    if (!result.ok()) ++status.backups_failed;
    if (!written.ok()) return;
    status.last_backup = *written;
    status.last_backup->damaged_repositories.clear();  // They would not survive a restart.
    if (status.archive_gap && status.archive_gap->last <= written->lsn) status.archive_gap.reset();
  });
  source_.SaveStatus(storage::MetadataSync::kSynced);
}

void BackupService::NoteVerification(const std::string& error) {
  const absl::Time now = source_.root()->clock()->Now();
  source_.UpdateStatus([&](BackupStatus& status) {
    status.verify_error = error;
    status.verify_time = now;
  });
  source_.SaveStatus(storage::MetadataSync::kSynced);
  LookAtDirectory(/*is_thorough=*/true);
}

absl::Status BackupService::CheckOwnsDirectory(const std::string& directory) const {
  REPOTXN_ASSIGN_OR_RETURN(const auto opened,
                           backup::OpenBackupDirectory(directory, closing_.get_token()));
  REPOTXN_RETURN_IF_ERROR(source_.RecoverFamily(opened.get()));
  REPOTXN_ASSIGN_OR_RETURN(const auto identity, source_.ReadIdentity());
  return backup::CheckMayClaimDirectory(opened.get(), identity.family);
}

absl::Status BackupService::CompareHistory(const std::string& directory) {
  REPOTXN_ASSIGN_OR_RETURN(const auto opened,
                           backup::OpenBackupDirectory(directory, closing_.get_token()));
  return history_.Compare(opened.get()).status();
}

void BackupService::SetArchiveFileSystem(storage::FileSystem* directory) {
  archive_file_system_.store(directory);
}

absl::StatusOr<std::unique_ptr<backup::Directory>> BackupService::OpenArchive(bool is_last) {
  if (storage::FileSystem* const given = archive_file_system_.load()) {
    return backup::DirectoryOnDisk(given);
  }
  const std::string& location = source_.root()->options().archive_directory;
  return is_last ? source_.OpenDirectory(location, {}, {.patience = kLastArchivePatience})
                 : source_.OpenDirectory(location, closing_.get_token());
}

absl::Status BackupService::ArchiveNow() {
  if (!is_archiving()) return absl::FailedPreconditionError("log archiving is off");
  const storage::MutexLock lock(&archive_mutex_);
  if (closing_.stop_requested()) return absl::UnavailableError("store is closed");
  return Archive(/*is_last=*/false);
}

absl::Status BackupService::Archive(bool is_last) {
  // An empty node has no entry to archive, and must not claim the directory.
  if (source_.is_empty_node()) return absl::OkStatus();
  const absl::Time now = source_.root()->clock()->Now();
  const auto directory = OpenArchive(is_last);
  absl::Status result = directory.status();
  if (result.ok()) result = source_.ClaimHistory(directory->get(), /*insists=*/false).status();
  if (result.ok()) result = archiver_.Archive(directory->get());
  if (absl::IsCancelled(result) && !is_last) return absl::UnavailableError("store is closing");
  bool is_new_error = false;
  source_.UpdateStatus([&](BackupStatus& status) {
    is_new_error = !result.ok() && status.archive_error.empty();
    status.archive_error = std::string(result.message());
    if (result.ok()) {
      status.archived_time = now;
    } else {
      ++status.archive_failures;
    }
  });
  if (is_new_error) storage::LogError(absl::StrCat("cannot archive the log: ", result.message()));
  return result;
}

void BackupService::LookAtDirectory(bool is_thorough) {
  const std::string path = watch_.directory();
  if (path.empty() || closing_.stop_requested()) return;
  if (archiver_.TakeSuspicion()) watch_.Suspect();
  // Unlike OpenArchive(), this must not create a directory that is gone.
  watch_.Look(archive_file_system_.load() != nullptr
                  ? OpenArchive()
                  : backup::OpenBackupDirectory(path, closing_.get_token()),
              is_thorough);
}

void BackupService::RunRound() {
  const absl::Duration now = source_.root()->clock()->Monotonic();
  {
    const storage::MutexLock lock(&mutex_);
    if (now < archive_at_) return;
    archive_at_ = now + source_.root()->options().archive_interval;
    free_bytes_max_ = 0;
  }
  const bool is_archived = is_archiving() && ArchiveNow().ok();
  LookAtDirectory(/*is_thorough=*/false);
  if (!is_archived || source_.is_empty_node()) return;
  {
    const storage::MutexLock lock(&mutex_);
    if (!archiver_.TakeInterruption() && now < check_start_at_) return;
    check_start_at_ = absl::InfiniteDuration();
  }
  const absl::Status ensured = EnsureStartingPoint();
  if (ensured.ok() || closing_.stop_requested()) return;
  backup::WarnOnFailure("cannot write the backup that the archive needs to continue from", ensured);
  const storage::MutexLock lock(&mutex_);
  check_start_at_ = now + kStartingPointRetryDelay;
}

absl::Status BackupService::EnsureStartingPoint() {
  using backup::DirectoryIndex;
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition held, archiver_.EnsureHold());
  REPOTXN_ASSIGN_OR_RETURN(const auto identity, source_.ReadIdentity());
  REPOTXN_ASSIGN_OR_RETURN(const auto directory, OpenArchive());
  {
    REPOTXN_ASSIGN_OR_RETURN(
        const auto index, backup::LoadHistories(directory.get(), DirectoryIndex::Scope::kRecent));
    if (index.backups().empty()) {
      if (source_.status().last_backup) {
        storage::LogWarning("the archive cannot be restored, because its directory has no backup");
      }
      return absl::OkStatus();
    }
    const bool has_catalogue = std::ranges::any_of(index.backups(), [&](const auto& each) {
      return each.info.incarnation == identity.incarnation && !source_.PredatesRebuild(each.info);
    });
    for (const backup::Route& route : index.Routes()) {
      if (!has_catalogue || route.backup->info.incarnation != identity.incarnation) continue;
      // A backup beyond the end of the log is from before the store was set back, unless
      // this is a cluster node that is still catching up.
      const wal::Lsn start = route.backup->end.lsn;
      const bool is_to_come = start <= source_.NewestStarted() || !source_.is_only_copy();
      if (start > held.lsn ? is_to_come : index.Reaches(route, held)) {
        return absl::OkStatus();
      }
    }
  }
  REPOTXN_RETURN_IF_ERROR(directory->outage());
  storage::LogInfo("writing a backup, because the archive continues none of the existing ones");
  return RunBackup("", directory.get(), {}, /*is_requested=*/false).status();
}

BackupStatus BackupService::Status() const {
  BackupStatus status = source_.status();
  watch_.Describe(&status);
  status.is_archiving = is_archiving();
  if (!status.is_archiving) return status;
  status.archive_directory = source_.root()->options().archive_directory;
  const auto hold = source_.positions()->Find(kArchiveHold);
  const wal::Lsn held = std::max(status.archived_lsn, hold ? hold->acknowledged.lsn : wal::Lsn());
  // An archive that has only begun holds no entry yet, but lacks none either.
  if (!status.archive_gap && status.archived_time != absl::InfinitePast())
    status.archived_lsn = held;
  status.archive_lag_entries =
      std::max(source_.state()->committed_lsn(), held).value() - held.value();
  status.archive_lag_bytes = archiver_.LagBytes();
  return status;
}

}  // namespace repotxn::txn
