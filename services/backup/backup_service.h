// The Backups of an open store: runs backups, and the thread that archives the log and watches the
// backup directory.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_BACKUP_BACKUP_SERVICE_H_
#define REPOTXN_TXN_BACKUP_BACKUP_SERVICE_H_

#include <atomic>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "services/backup/backup_source.h"
#include "services/backup/backup_watch.h"
#include "services/backup/log_archiver.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "txn/backup.h"

namespace repotxn::txn {

class BackupService final : public Backups {
 public:
  BackupService(StoreRoot* root, CommittedState* state, NodeRole* role, EntryApplier* applier,
                CommitPipeline* pipeline, Checkpointer* checkpointer, ConsumerTable* positions);

  // That of an open store. A restore examines the store that it has built through its source().
  static BackupService& Of(Store& store) { return *static_cast<BackupService*>(store.backups()); }
  const backup::BackupSource& source() const { return source_; }
  // The store's usual backup directory, or empty.
  std::string directory() const { return watch_.directory(); }

  // Call it before the first checkpoint. Stop() must follow before destruction.
  void Start();
  // Cancels backups and waits for them, then archives what is committed. A failure is logged; the
  // entries stay in the log for the next opening. Call it while consumer positions can be written.
  void Stop();
  // Archives what was committed since Stop().
  void ArchiveLastEntries();
  // Its part of the store's background round.
  absl::Status RunBackgroundWork();

  absl::StatusOr<BackupInfo> Create(const std::string& directory,
                                    const CreateBackupOptions& options) override;
  absl::StatusOr<BackupInfo> Create(storage::FileSystem* directory,
                                    const CreateBackupOptions& options) override;
  absl::Status ArchiveNow() override;
  void SetArchiveFileSystem(storage::FileSystem* directory) override;
  void NoteVerification(const std::string& error) override;
  absl::Status CheckOwnsDirectory(const std::string& directory) const override;
  BackupStatus Status() const override;
  void Watch(const std::string& directory, absl::Duration age_max) override;
  absl::Status CompareHistory(const std::string& directory) override;

 private:
  bool is_archiving() const { return !source_.root()->options().archive_directory.empty(); }
  void StartWorker();
  // Only a backup that `is_requested` takes the directory from another store.
  absl::StatusOr<BackupInfo> RunBackup(const std::string& path, backup::Directory* directory,
                                       const CreateBackupOptions& options, bool is_requested);
  void NoteResult(const absl::StatusOr<BackupInfo>& written, const absl::Status& result);
  void RemoveBackupHolds();
  // Opened for each use, so that a directory that is mounted again is found.
  absl::StatusOr<std::unique_ptr<backup::Directory>> OpenArchive(bool is_last = false);
  // Closing the store cancels the requests to a bucket, except those of a round that `is_last`.
  absl::Status Archive(bool is_last) ABSL_EXCLUSIVE_LOCKS_REQUIRED(archive_mutex_);
  void LookAtDirectory(bool is_thorough);
  void HurryIfSpaceIsShort();
  void RunRound();
  // Writes a backup if the directory has some, but the archive continues none of them.
  absl::Status EnsureStartingPoint();

  backup::BackupSource source_;
  backup::OwnHistory history_;
  backup::LogArchiver archiver_;
  backup::BackupWatch watch_;
  storage::CancellationSource closing_;
  std::atomic<storage::FileSystem*> archive_file_system_{nullptr};
  storage::Mutex archive_mutex_{storage::MutexRank::kLifecycle};

  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  storage::CondVar changed_;
  int running_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Duration archive_at_ ABSL_GUARDED_BY(mutex_);
  int64_t free_bytes_max_ ABSL_GUARDED_BY(mutex_) = 0;  // Since the last round.
  absl::Duration check_start_at_ ABSL_GUARDED_BY(mutex_) = absl::InfiniteDuration();
  storage::Worker worker_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_BACKUP_BACKUP_SERVICE_H_
