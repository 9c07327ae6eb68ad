// Reads the files of a store without opening it. Private to txn/ and server/cli/. Thread-safe.
#ifndef REPOTXN_TXN_VERIFY_CLOSED_STORE_H_
#define REPOTXN_TXN_VERIFY_CLOSED_STORE_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "wal/format/entry_codec.h"
#include "wal/log/recovery.h"

namespace repotxn::txn::verify {

// File system of a store's root. kNotFound when the directory is absent or holds no store (no STORE
// file).
absl::StatusOr<std::unique_ptr<storage::FileSystem>> OpenRoot(const std::string& root);

// Takes LOCK as opening does, for reading the files of a store that stays closed. kUnavailable
// names the holder.
absl::StatusOr<std::unique_ptr<storage::FileLock>> TakeLock(storage::FileSystem& fs);

// Where reading starts: in front of the first entry of the newest segment that recovery made, or of
// the oldest segment there is. What was trimmed before that is in the repositories and needs no
// log.
wal::LogPosition FirstPosition(const std::vector<wal::ScannedFile>& files);

struct LogRecord {
  wal::EntryHeader header;
  // Empty when the manifest was a payload file that is gone, which it is after the checkpoint that
  // covers the entry.
  std::optional<wal::DecodedEntry> entry;
};

// Reads and decodes one entry wholly. kDataLoss, kUnimplemented; those of the file system.
absl::StatusOr<LogRecord> ReadLogRecord(storage::FileSystem& fs, const storage::ReadableFile& file,
                                        uint64_t salt, const wal::ScannedEntry& entry);

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_CLOSED_STORE_H_
