// Online backups, log archiving and point-in-time restore.
//
// A backup directory holds the backups and the archived log of one store, and of the stores that
// were restored from it. Each of these has its own incarnation, and so its own history. The files
// are immutable and checksummed.
//
// Every function has two forms: one takes the path of the directory, the other a file system that
// is rooted at it. All are thread-safe, and several processes may use one directory at once.
// Killing any of them harms neither the store nor an existing backup.
//
// The URL of a bucket (storage/bucket.h) may stand for the path of a backup directory, here and in
// StoreOptions::archive_directory. If the bucket fails, the call fails with its error and reports
// no damage. A killed call holds up conflicting ones there for two minutes.
//
// Restoring an archived LSN takes an earlier backup and every entry since. If the directory has
// backups but the archive continues none of them (after an adoption, a long outage, a restore or a
// rebuild of the catalogue), the archiving store writes a backup by itself.
//
// Errors of all functions
//   kCancelled           the cancellation token was triggered.
//   kNotFound            the directory does not exist.
//   kFailedPrecondition  it is not a backup directory, or belongs to another store.
//   kUnimplemented       a newer version wrote it.
//   Those of the file system.
#ifndef REPOTXN_TXN_BACKUP_H_
#define REPOTXN_TXN_BACKUP_H_

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "../storage/file_system.h"
#include "../storage/id128.h"
#include "../storage/progress.h"
#include "../storage/wait_limit.h"
#include "../txn/bucket_options.h"
#include "../wal/lsn.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::txn {

struct BackupControl {
  storage::ProgressCallback progress{};
  storage::CancellationToken cancellation{};
};

struct BackupInfo {
  std::string id;  // Such as "20261226T054300Z-1f2e3d4c".
  StoreId incarnation;
  wal::Lsn lsn;     // The backup holds exactly the entries up to this one.
  absl::Time time;  // When `lsn` was the newest entry.
  int64_t files = 0;
  int64_t bytes = 0;  // Of everything that it holds, whether shared with other backups or not.
  int64_t bytes_written = 0;  // What it added to the directory.
  // Empty, or why it cannot be restored. Only VerifyBackups() reads the data.
  std::string problem;
  // Empty, or the first file or repository directory that was already damaged or missing in the
  // store. The other repositories can be restored.
  std::string damaged_source;
  // All that are damaged in it, sorted. Empty in BackupStatus, and for a backup of a version that
  // recorded only `damaged_source`.
  std::vector<RepositoryId> damaged_repositories{};
};

struct CreateBackupOptions {
  // Reads and writes everything again, and shares no data with earlier backups.
  bool full = false;
  BackupControl control{};
  // Abandons the histories that other copies of this store have written to the directory.
  bool supersede = false;
  // The caller has confirmed that this node has every commit of its cluster. Otherwise a follower
  // without any entry is taken to be waiting for the store.
  bool is_caught_up = false;
};

// Entries from `first` to `last` that the archive lacks.
struct ArchiveGap {
  StoreId incarnation;
  wal::Lsn first, last;
  std::string reason;
};

struct BackupStatus {
  // The last backup that this node completed. Remembered across restarts.
  std::optional<BackupInfo> last_backup;
  // The error of the last attempt, or empty if it succeeded. Remembered across restarts.
  std::string last_error;
  absl::Time last_error_time = absl::InfinitePast();
  // What Backups::NoteVerification() was last given. Remembered across restarts.
  std::string verify_error;
  absl::Time verify_time = absl::InfinitePast();
  int backups_running = 0;
  int64_t backups_failed = 0;  // Since the store was opened.

  bool is_archiving = false;
  std::string archive_directory;
  wal::Lsn archived_lsn;                            // The newest entry in the archive.
  absl::Time archived_time = absl::InfinitePast();  // When the archive last caught up.
  uint64_t archive_lag_entries = 0;
  int64_t archive_lag_bytes = 0;  // Of log and payload that is kept for the archive.
  std::string archive_error;      // Of the last attempt; empty if it succeeded.
  int64_t archive_failures = 0;   // Since the store was opened.
  // The newest gap that no backup by this node has followed yet.
  std::optional<ArchiveGap> archive_gap;

  // What the store last saw in its backup directory. It looks once per archive_interval.
  //
  // Empty, or why the directory has no backup of this store to restore from.
  std::string missing_backup{};
  // That is only because the first backup is still to be taken.
  bool awaits_first_backup = false;
  // Set if a restore without options takes this other history in place of the store's own.
  std::optional<StoreId> displaced_by{};
  // Of the newest complete backup that is in the directory or that this node has written.
  absl::Time newest_backup_time = absl::InfinitePast();
  // That is longer ago than Backups::Watch() allows.
  bool is_overdue = false;
  // Empty, or why the bucket did not answer. The fields above are then from an earlier look.
  std::string unreachable{};
  // Empty, or how the histories differ that copies of this store have written to the directory.
  std::string diverged{};
};

// The part of a store that writes backups; see Store::backups().
class Backups {
 public:
  virtual ~Backups() = default;

  // Writes a backup while the store serves, on any node of a cluster. Commits do not wait for it.
  // It contains every commit that was visible on this node when the call began, and is durable when
  // the call returns OK. A missing directory is created.
  //
  // Errors
  //   kInvalidArgument  the directory is inside the store.
  //   kDataLoss         a repository is missing or damaged, or was not copied as its inventory
  //                     describes it. The backup is written all the same, with
  //                     BackupInfo::damaged_source set, and never displaces a good one in pruning.
  //   kAborted          repositories were adopted during each of several attempts, or a copy that
  //                     was to be superseded is still writing.
  //   kUnavailable      the store is closing, the directory is being pruned, or this cluster node
  //                     does not have the store yet.
  virtual absl::StatusOr<BackupInfo> Create(const std::string& directory,
                                            const CreateBackupOptions& options) = 0;
  virtual absl::StatusOr<BackupInfo> Create(storage::FileSystem* directory,
                                            const CreateBackupOptions& options) = 0;

  // Archives every entry that is committed now, without waiting for archive_interval. Durable when
  // it returns OK. kFailedPrecondition if the store does not archive its log.
  virtual absl::Status ArchiveNow() = 0;
  // Archives to `directory` in place of StoreOptions::archive_directory, which must be set. The
  // file system must outlive the store. For tests.
  virtual void SetArchiveFileSystem(storage::FileSystem* directory) = 0;

  // Records that the store's usual backup directory was verified, for Status() and CheckHealth().
  // `error` is empty if it is intact.
  virtual void NoteVerification(const std::string& error) = 0;
  // kFailedPrecondition if this store may not write to `directory`, because it is another's.
  virtual absl::Status CheckOwnsDirectory(const std::string& directory) const = 0;

  // Does no I/O.
  virtual BackupStatus Status() const = 0;

  // Names the store's usual backup directory, by its absolute path, and the age at which a backup
  // is overdue; zero means never. Without this call, or with an empty path, that directory is the
  // one of the archive. The store looks at it in the background, for Status() and CheckHealth().
  virtual void Watch(const std::string& directory, absl::Duration age_max) = 0;

  // Looks for what another copy of this store has written to `directory`, and notes it there,
  // durably, for verifying, pruning and restoring. Create() and the background look do that too.
  virtual absl::Status CompareHistory(const std::string& directory) = 0;
};

// Every LSN from `first` to `last` can be restored.
struct RestorableRange {
  StoreId incarnation;
  wal::Lsn first, last;
  absl::Time first_time, last_time;
};

// One of several histories of an incarnation. They arise if a disk image of a store is started, or
// the store is set back. Backups that no archive links are each listed as a history.
struct BackupHistory {
  std::string name;  // For RestoreOptions::history.
  StoreId incarnation;
  wal::Lsn last;
  absl::Time last_time;
  bool is_abandoned = false;  // See CreateBackupOptions::supersede.
};

struct BackupListing {
  std::vector<BackupInfo> backups;      // Oldest first.
  std::vector<RestorableRange> ranges;  // Oldest first.
  std::vector<ArchiveGap> gaps;
  // Files that cannot be read, each as "name: reason".
  std::vector<std::string> problems;
  std::vector<BackupHistory> histories{};  // Empty if each incarnation has only one.
};

// Reads the descriptions of backups and archive files, and checks that the files they need exist
// with the right sizes.
absl::StatusOr<BackupListing> ListBackups(const std::string& directory,
                                          const BackupControl& control = {});
absl::StatusOr<BackupListing> ListBackups(storage::FileSystem* directory);

struct BackupFinding {
  std::string file;  // Relative to the directory.
  std::string problem;
  std::vector<std::string> backups;  // The ids of those that need the file.
  std::vector<ArchiveGap> entries;   // The archived entries that are lost with it.
};

struct BackupVerifyReport {
  std::vector<BackupFinding> findings;
  BackupListing listing;  // What can be restored in spite of the findings.
  int64_t files = 0;
  int64_t bytes = 0;

  bool ok() const { return findings.empty(); }
};

// Reads and checks every byte. Damage is a finding, not an error. If the directory is writable,
// damaged files are marked, so that the next backup does not rely on them. It is also a finding if
// the newest state has a repository that is damaged in every backup that leads there, or if the
// current incarnation has several histories.
absl::StatusOr<BackupVerifyReport> VerifyBackups(const std::string& directory,
                                                 const BackupControl& control);
absl::StatusOr<BackupVerifyReport> VerifyBackups(storage::FileSystem* directory,
                                                 const BackupControl& control);

// A backup is kept if either rule keeps it. The newest complete backup is always kept.
struct PruneBackupsOptions {
  std::optional<int> keep_last{};          // The newest complete backups. Positive.
  std::optional<absl::Time> keep_since{};  // Everything needed to restore any later time.
  bool dry_run = false;
  BackupControl control{};
  // That of the store which prunes. Its backups, like those of the directory's current history,
  // make way only for newer ones of the same history.
  std::optional<StoreId> own_incarnation{};
};

struct PruneBackupsReport {
  std::vector<BackupInfo> removed, kept;
  int64_t files_removed = 0;
  int64_t bytes_freed = 0;
  std::vector<std::string> warnings{};
};

// Removes backups, the data that only they need, the archive before the oldest remaining backup,
// and the leftovers of killed runs. Without a rule it keeps every backup.
//
// Errors: kInvalidArgument a bad rule; kUnavailable a backup, restore or prune is using the
// directory; kDataLoss the newest backup that would remain is damaged, and nothing was removed;
// kFailedPrecondition an incarnation that is in use has several histories.
absl::StatusOr<PruneBackupsReport> PruneBackups(const std::string& directory,
                                                const PruneBackupsOptions& options);
absl::StatusOr<PruneBackupsReport> PruneBackups(storage::FileSystem* directory,
                                                const PruneBackupsOptions& options);

struct RestoreOptions {
  // With none of `backup`, `lsn` and `time`: the newest entry in the directory. If a gap precedes
  // it, that is an error, which names the last LSN before the gap.
  //
  // The id of the backup to start from. Alone, it restores exactly that backup. If it is empty,
  // each repository comes from a backup in which it is intact, and all are replayed to one LSN.
  std::string backup{};
  std::optional<wal::Lsn> lsn{};
  // Stops before the first entry, in LSN order, whose time is later. If the clock went back across
  // it, the restore fails with kFailedPrecondition and names the LSNs to choose from.
  std::optional<absl::Time> time{};
  // The history to restore. Unset: that of `backup`, or else the newest that has the LSN or
  // reaches back to the time. A restored store counts as the newest only after Backups::Create().
  // If it has written changes without that, the restore fails with kFailedPrecondition.
  std::optional<StoreId> incarnation{};
  // If set, only the repository that had this path, and the pools that it borrows from, get their
  // files. The result is a scratch store, good only for reading that repository.
  std::string only_repository{};
  BackupControl control{};
  // That of the store which asks. If the directory has this history, it counts as the newest.
  std::optional<StoreId> own_incarnation{};
  // A repository that no backup gives intact is restored as it is, instead of failing the restore.
  // Look for these in RestoreReport::repositories.
  bool allow_damaged = false;
  // Writes nothing, and reports what the backups' own records promise. `files` and `bytes` are
  // estimates for the whole store, and there is no new incarnation.
  bool dry_run = false;
  // If it names a bucket, the packs go there instead of the target, which thus needs room for only
  // one repository's. The store has that bucket attached. It may be the one that the source used,
  // whose objects are left alone. Otherwise the store has all its packs, and no bucket.
  BucketCacheOptions bucket{};
  // A BackupHistory::name. Without it, a point at which histories differ is kFailedPrecondition,
  // unless `backup` belongs to only one of them.
  std::string history{};
};

struct RestoredRepository {
  RepositoryId id;
  std::string path;     // The last one, if it is deleted.
  std::string backup;   // The id of the backup that it came from.
  std::string problem;  // Empty if it is intact.
};

struct RestoreReport {
  std::string backup;  // The id of the backup that it started from.
  wal::Lsn lsn;
  absl::Time time;                // Of the last entry, or of the backup if none followed it.
  uint64_t entries_replayed = 0;  // From the archive.
  int64_t files = 0;
  int64_t bytes = 0;
  StoreId source_incarnation;
  StoreId incarnation;  // The new one.
  std::vector<std::string> warnings;
  // The newest LSN that the directory knows of in this history. A warning says if `lsn` is lower.
  wal::Lsn newest_lsn{};
  // Those that came from another backup than `backup`, and those that are damaged.
  std::vector<RestoredRepository> repositories{};
};

// Makes `target` a cleanly closed single-node store with a new incarnation. `target` must be
// missing, empty, or left by an unfinished restore. Durable when it returns OK; until then no
// server opens the target. Consumers are not restored. Every repository is compared with its
// inventory, or else judged by what its backup has recorded.
//
// Errors
//   kInvalidArgument  both an LSN and a time, or the target is inside the directory.
//   kAlreadyExists    the target holds something else. It is not touched.
//   kNotFound         no such backup or repository.
//   kOutOfRange       the directory does not cover the point; the message says what it covers.
//   kDataLoss         a file that is needed is missing or damaged, or a repository has no intact
//                     copy. The message names it, and if it can, the newest LSN that works.
//   kUnavailable      the directory is being pruned, or another restore is writing the target.
absl::StatusOr<RestoreReport> RestoreBackup(const std::string& directory, const std::string& target,
                                            const RestoreOptions& options);
absl::StatusOr<RestoreReport> RestoreBackup(storage::FileSystem* directory,
                                            storage::FileSystem* target,
                                            const RestoreOptions& options);

struct BackupProof {
  // A restore that fails and damage in its result are findings about the file ".".
  BackupVerifyReport verified;
  std::optional<RestoreReport> restored;  // Unset if the restore failed.
};

// Verifies the directory, restores its newest state below `scratch_directory`, runs VerifyStore()
// on that and removes it. Needs Git and a real disk, so there is no form for a file system.
//
// Errors: kInvalidArgument the scratch directory cannot be used; kResourceExhausted it is too
// small; kUnavailable the directory is being pruned.
absl::StatusOr<BackupProof> ProveBackups(const std::string& directory,
                                         const std::string& scratch_directory,
                                         const BackupControl& control);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_BACKUP_H_
