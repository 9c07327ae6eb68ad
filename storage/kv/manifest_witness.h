// Detects a shortened RocksDB MANIFEST. Private to storage/.
//
// RocksDB takes a short or unreadable last record for a torn write, returns to an older state and
// deletes the newer tables. So after each sync of the MANIFEST its length and checksum go to the
// file SYNCED beside it. That file is not synced: it may lag or be lost, but is never ahead.
#ifndef REPOTXN_STORAGE_MANIFEST_WITNESS_H_
#define REPOTXN_STORAGE_MANIFEST_WITNESS_H_

#include <memory>

#include "storage/file_system.h"

namespace repotxn::storage {

// Wraps `file`, the new and empty MANIFEST at `path`. `fs` must outlive the result.
std::unique_ptr<WritableFile> WitnessManifest(FileSystem* fs, const StorePath& path,
                                              std::unique_ptr<WritableFile> file);

// kDataLoss if `directory` has no current MANIFEST, or that lacks something that was synced.
absl::Status CheckManifest(FileSystem& fs, const StorePath& directory);

// Call before RocksDB opens `directory` for writing: after a crash it may reuse a file number.
absl::Status RemoveManifestWitness(FileSystem& fs, const StorePath& directory);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_MANIFEST_WITNESS_H_
