#include "services/verify/closed_store.h"

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"
#include "wal/format/segment.h"
#include "wal/log/payload_store.h"

namespace repotxn::txn::verify {

absl::StatusOr<std::unique_ptr<storage::FileSystem>> OpenRoot(const std::string& root) {
  REPOTXN_ASSIGN_OR_RETURN(auto fs, storage::OpenPosixFileSystem(root));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_store, storage::Exists(*fs, layout::StoreFile()));
  if (!is_store) return absl::NotFoundError("directory does not contain a store");
  return fs;
}

absl::StatusOr<std::unique_ptr<storage::FileLock>> TakeLock(storage::FileSystem& fs) {
  const storage::StorePath path = layout::LockFile();
  auto lock = fs.Lock(path, "repotxn");
  if (!absl::IsUnavailable(lock.status())) return lock;
  const std::string note = storage::ReadFile(fs, path, 4096).value_or("");
  return absl::UnavailableError(
      absl::StrCat("the store is in use by another process: ", absl::StripAsciiWhitespace(note)));
}

wal::LogPosition FirstPosition(const std::vector<wal::ScannedFile>& files) {
  const wal::SegmentHeader* start = nullptr;
  for (const wal::ScannedFile& file : files) {
    if (!file.header.has_value()) continue;
    if (start == nullptr || file.header->is_recovered()) start = &*file.header;
  }
  if (start == nullptr) return wal::LogPosition();
  return wal::LogPosition{.lsn = start->first_lsn.Previous(), .chain = start->previous_chain};
}

absl::StatusOr<LogRecord> ReadLogRecord(storage::FileSystem& fs, const storage::ReadableFile& file,
                                        uint64_t salt, const wal::ScannedEntry& entry) {
  std::string bytes;
  LogRecord record;
  REPOTXN_ASSIGN_OR_RETURN(record.header,
                           wal::ReadEntryRecord(file, salt, entry.offset, entry.lsn, &bytes));
  const wal::EntryHeader& header = record.header;
  const absl::string_view all(bytes.data(), bytes.size());
  absl::string_view body = all.substr(wal::kEntryHeaderBytes, header.body_bytes);
  const absl::string_view dropped =
      all.substr(wal::kEntryHeaderBytes + header.body_bytes, header.dropped_bytes);
  absl::StatusOr<std::string> payload;
  if (header.body_is_payload) {
    payload = storage::ReadFile(
        fs, wal::PayloadPath(layout::Payload(), header.transaction_id, header.payload_index));
    if (absl::IsNotFound(payload.status())) return record;
    REPOTXN_RETURN_IF_ERROR(payload.status());
    body = *payload;
  }
  REPOTXN_ASSIGN_OR_RETURN(record.entry, wal::DecodeEntry(header, body, dropped));
  return record;
}

}  // namespace repotxn::txn::verify
