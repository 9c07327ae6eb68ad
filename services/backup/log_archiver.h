// Copies committed entries into the archive of a backup directory.
//
// The hold kArchiveHold stands at the newest archived entry, and moves only after a segment is
// durable. After a crash it may be behind; segments that exist already, whoever wrote them, are
// then skipped. The hold stays while the store is opened without an archive directory, so that a
// command on a stopped server's store leaves no gap.
//
// Thread-safe. `source` must outlive it.
#ifndef REPOTXN_TXN_BACKUP_LOG_ARCHIVER_H_
#define REPOTXN_TXN_BACKUP_LOG_ARCHIVER_H_

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup/archived_packs.h"
#include "services/backup/backup_source.h"
#include "services/backup_directory/backup_format.h"
#include "services/backup_directory/directory.h"
#include "services/backup_directory/directory_session.h"
#include "storage/base/sync.h"

namespace repotxn::txn::backup {

class LogArchiver {
 public:
  explicit LogArchiver(BackupSource* source);

  // Returns the position of the hold. Creates it at the checkpoint if there is none.
  absl::StatusOr<wal::LogPosition> EnsureHold();
  // Archives the entries that are committed now. One call at a time.
  absl::Status Archive(Directory* directory);
  // Gives up entries if too much is kept for the archive. Never touches the backup directory.
  absl::Status LimitLag() ABSL_LOCKS_EXCLUDED(lag_mutex_);

  int64_t LagBytes() const;
  // Whether the archive may have stopped continuing a backup since the last call.
  bool TakeInterruption() { return is_interrupted_.exchange(false); }
  // Whether it has met a segment that may be from another copy of the store since the last call.
  bool TakeSuspicion() { return is_suspicious_.exchange(false); }

 private:
  struct Round;
  struct Batch;

  absl::Status CheckNewestFile(Directory* directory, bool has_entries);
  absl::Status ArchiveFrom(Round* round, const wal::LogPosition& held);
  // The existing segments that have the LSN after `held`.
  absl::StatusOr<std::vector<SegmentName>> ListNext(const Round& round, wal::Lsn held);
  // Returns the end of an existing segment that has the entry after `held`.
  absl::StatusOr<std::optional<wal::LogPosition>> FindArchived(Round* round,
                                                               const wal::LogPosition& held);
  // Sets `*skipped` and publishes nothing if it meets an entry that cannot be archived.
  struct Skipped {
    wal::LogPosition last;
    wal::Lsn first;
    GapReason reason = GapReason::kNone;
  };
  absl::StatusOr<wal::LogPosition> WriteSegment(Round* round, const wal::LogPosition& held,
                                                wal::Lsn last, std::optional<Skipped>* skipped);
  // Reads the entries of that segment. Its name has the last LSN, and is needed before it is
  // written.
  absl::StatusOr<Batch> ReadBatch(const Round& round, const wal::LogPosition& held, wal::Lsn last,
                                  std::optional<Skipped>* skipped);
  // Whether the entry would continue only backups from before a rebuild of the catalogue.
  absl::StatusOr<bool> BridgesRebuild(const Round& round, wal::Lsn lsn);
  absl::Status WriteGap(Round* round, wal::Lsn first, wal::Lsn last, GapReason reason);
  static absl::StatusOr<std::unique_ptr<FrameWriter>> BeginSegment(Round* round,
                                                                   const Segment& segment);
  absl::Status FinishSegment(Round* round, FrameWriter* file, Segment segment);
  absl::StatusOr<wal::DecodedEntry> ReadLogEntry(wal::Lsn lsn);
  absl::Status MoveHold(const wal::LogPosition& position);
  void NoteGap(wal::Lsn first, wal::Lsn last, GapReason reason);
  void MeasurePayload(wal::Lsn last) ABSL_EXCLUSIVE_LOCKS_REQUIRED(lag_mutex_);

  BackupSource* const source_;
  const absl::Duration opened_at_;
  std::atomic<bool> is_interrupted_{true};
  std::atomic<bool> is_suspicious_{false};

  // Used by Archive() only.
  uint32_t era_;
  std::unique_ptr<wal::EntryCursor> cursor_;
  wal::Lsn cursor_at_;
  wal::LogPosition archived_;
  std::optional<storage::StorePath> newest_file_;
  wal::Lsn recorded_gap_end_;
  std::vector<FileId> listed_next_;
  ArchivedPacks packs_;
  bool is_claimed_ = false;

  storage::Mutex lag_mutex_{storage::MutexRank::kLifecycle};
  absl::Duration stalled_at_ ABSL_GUARDED_BY(lag_mutex_);
  absl::Duration measure_at_ ABSL_GUARDED_BY(lag_mutex_);
  // The payload of the entries in (measured_from_, measured_to_].
  wal::Lsn measured_from_ ABSL_GUARDED_BY(lag_mutex_) = wal::Lsn::Max();
  wal::Lsn measured_to_ ABSL_GUARDED_BY(lag_mutex_);
  std::atomic<int64_t> payload_bytes_{0};
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_LOG_ARCHIVER_H_
