// A redo journal for the small payload files of a node in a cluster: payload/journal-<n>.
//
// The files are written as usual, but not synced. Their content also goes here, where all that
// waits shares one sync. Only recovery reads it.
//
//   1. A file is written, and then added.
//        Die here: anything may be left of it. Whoever finds a payload file verifies it.
//   2. Await() appends and syncs its group. From now on the file counts as durable.
//        Die here: ReplayPayloadJournal() restores it.
//   3. Checkpoint() syncs the file system, whether or not the entry is decided, and deletes the
//      journal files that it began with, oldest first.
//
// A retry reuses its transaction id, perhaps for other content. So the last record of a file wins,
// and a file that is removed, or made durable in another way, needs Revoke().
//
// A failed write or sync fails its group for good, and the next group begins a new journal file.
// After a failed sync of the directory, every group fails.
//
// Thread-safe. `fs` must outlive the journal.
#ifndef REPOTXN_WAL_LOG_PAYLOAD_JOURNAL_H_
#define REPOTXN_WAL_LOG_PAYLOAD_JOURNAL_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "wal/operation.h"

namespace repotxn::wal {

// Above this size, writing a payload twice costs more than its own syncs.
inline constexpr int64_t kJournaledPayloadBytesMax = 256 << 10;
// A checkpoint is due at this size. Recovery keeps the journal in memory, so it closes at twice
// that.
inline constexpr int64_t kJournalBytesHigh = 64 << 20;

// Records that share a sync. Only the journal looks inside.
struct JournalGroup {
  std::string records;
  std::optional<absl::Status> outcome;
};

class PayloadJournal {
 public:
  // `is_allowed` tells whether the store's format has a journal; it must not block.
  // ReplayPayloadJournal() must have run before it first says so.
  PayloadJournal(storage::FileSystem* fs, storage::StorePath root, std::function<bool()> is_allowed)
      : fs_(fs), root_(std::move(root)), is_allowed_(std::move(is_allowed)) {}

  // Whether Add() should be used. If not, the caller syncs its files itself.
  bool is_open() const { return is_allowed_() && bytes() < 2 * kJournalBytesHigh; }
  // What no checkpoint covers yet.
  int64_t bytes() const ABSL_LOCKS_EXCLUDED(mutex_);
  // The error with which every group fails, or OK.
  absl::Status poison() const ABSL_LOCKS_EXCLUDED(mutex_);

  // `content` is that of all `files`, one after the other. Does no I/O.
  std::shared_ptr<JournalGroup> Add(const TransactionId& id, absl::Span<const PayloadFile> files,
                                    absl::string_view content) ABSL_LOCKS_EXCLUDED(mutex_);
  // On OK the group is durable. Errors are those of the file system.
  absl::Status Await(const JournalGroup& group) ABSL_LOCKS_EXCLUDED(mutex_);
  // On OK recovery leaves these files alone; without `files`, all of the transaction. Does no I/O
  // unless the journal has one of them.
  absl::Status Revoke(const TransactionId& id, std::optional<absl::Span<const PayloadFile>> files)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Step 3, with `sync_all` for the sync. Its error deletes nothing. One call at a time.
  absl::Status Checkpoint(absl::FunctionRef<absl::Status()> sync_all) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  using FileKey = std::pair<TransactionId, uint32_t>;

  absl::Status Write(absl::string_view records) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status SyncNames() ABSL_LOCKS_EXCLUDED(mutex_);

  storage::FileSystem* const fs_;
  const storage::StorePath root_;
  const std::function<bool()> is_allowed_;

  // Never held during I/O.
  mutable storage::Mutex mutex_{storage::MutexRank::kInnermost};
  storage::CondVar changed_;
  std::shared_ptr<JournalGroup> waiting_ ABSL_GUARDED_BY(mutex_) = std::make_shared<JournalGroup>();
  bool is_writing_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_checkpoint_waiting_ ABSL_GUARDED_BY(mutex_) = false;
  // Positions count the bytes of all records so far. These are where `waiting_` begins, and up to
  // where the records are deleted.
  int64_t written_ ABSL_GUARDED_BY(mutex_) = 0;
  int64_t deleted_ ABSL_GUARDED_BY(mutex_) = 0;
  // The files that recovery might write, each with the end of its last record.
  std::map<FileKey, int64_t> live_ ABSL_GUARDED_BY(mutex_);
  absl::Status poison_ ABSL_GUARDED_BY(mutex_);

  // Both belong to the thread that has set is_writing_, or else to the holder of the mutex.
  std::unique_ptr<storage::WritableFile> file_;
  uint64_t last_number_ = 0;
};

bool IsJournalFileName(absl::string_view name);

// Makes the payload files below `root` durable as the journal has them, and deletes it. Call it
// with the store locked, before payload is read or written. It can be repeated after a crash or an
// error.
absl::Status ReplayPayloadJournal(storage::FileSystem& fs, const storage::StorePath& root);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_LOG_PAYLOAD_JOURNAL_H_
