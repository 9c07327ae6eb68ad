// Log entries with their payload, as backups and the archive store them.
//
// An entry is three records: its LSN (8 bytes) and chain (16), its manifest, and its dropped list
// (wal/format/manifest_codec.h). The content of each of PayloadFilesBeside() follows.
// Thread-safe.
#ifndef REPOTXN_TXN_BACKUP_ENTRY_STREAM_H_
#define REPOTXN_TXN_BACKUP_ENTRY_STREAM_H_

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup_directory/frame_io.h"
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
  std::map<uint32_t, RepositoryId> pack_owners;  // By the index of the payload file.
};
EncodedEntry EncodeStoredEntry(const wal::DecodedEntry& entry);
// Reads the payload from `store`. kDataLoss if it is missing or damaged; part of the entry may have
// gone to `sink` by then.
absl::Status WriteEntry(storage::FileSystem* store, const EncodedEntry& entry, PieceSink sink);
// The same for one of its payload files.
absl::Status WritePayloadFile(storage::FileSystem* store, const TransactionId& id,
                              const wal::PayloadFile& file, PieceSink sink);
// Reads and validates an entry, up to its payload.
absl::StatusOr<wal::DecodedEntry> ReadEntry(PieceReader* in);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_ENTRY_STREAM_H_
