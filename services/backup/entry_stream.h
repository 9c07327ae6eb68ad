// Log entries with their payload, as backups and the archive store them.
//
// An entry is three records: its LSN (8 bytes) and chain (16), its manifest, and its dropped list
// (wal/format/manifest_codec.h). The content of each of PayloadFilesBeside() follows.
// Thread-safe.
#ifndef REPOTXN_TXN_BACKUP_ENTRY_STREAM_H_
#define REPOTXN_TXN_BACKUP_ENTRY_STREAM_H_

#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/backup/frame_io.h"
#include "storage/file_system.h"
#include "wal/format/entry_codec.h"

namespace repotxn::txn::backup {

// The payload files whose content is not in the manifest, each once, by index.
std::vector<wal::PayloadFile> PayloadFilesBeside(const wal::Manifest& manifest);
// Whether the entry takes in a directory, or accepts a change to one, whose files the log does not
// have.
bool AdoptsDirectory(const wal::Manifest& manifest);

struct EncodedEntry {
  std::string records;
  TransactionId transaction_id;
  std::vector<wal::PayloadFile> payload;
};
EncodedEntry EncodeStoredEntry(const wal::DecodedEntry& entry);
// Reads the payload from `store`. kDataLoss if it is missing or damaged; part of the entry may have
// gone to `sink` by then.
absl::Status WriteEntry(storage::FileSystem* store, const EncodedEntry& entry, PieceSink sink);
// Reads and validates an entry, up to its payload.
absl::StatusOr<wal::DecodedEntry> ReadEntry(PieceReader* in);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_ENTRY_STREAM_H_
