// Checks that opening makes before it changes anything. Private to txn/.
//
// Damage is kDataLoss, with a message that names the file and the remedy. The root is locked.
#ifndef REPOTXN_TXN_OPEN_CHECKS_H_
#define REPOTXN_TXN_OPEN_CHECKS_H_

#include <optional>
#include <string>

#include "storage/file_system.h"
#include "storage/kv/metadata_store.h"
#include "wal/format/entry_codec.h"

namespace repotxn::txn {

// Whether the root has ever been opened as a store, judged without STORE and meta/.
absl::StatusOr<bool> HasStoreData(storage::FileSystem& fs);

// STORE has no checksum, so meta/ keeps a copy to compare it with. Their format levels may differ.
storage::StorePath StoreFileCopy();
absl::Status CheckStoreFileCopy(storage::FileSystem& fs, const std::string& content);
absl::Status WriteStoreFileCopy(storage::FileSystem& fs, const std::string& content);

// Adds the remedy to a kDataLoss of the metadata store.
absl::Status ExplainMetadataDamage(const absl::Status& status);

std::string CleanMarkerContent(const wal::LogPosition& position);
// Whether the store was closed cleanly at `applied`. A CLEAN that a crash has torn does not count.
absl::StatusOr<bool> CheckCleanMarker(storage::FileSystem& fs, const wal::LogPosition& applied);

// On a single node a row is written only after its entry is durable. A row beyond `end` therefore
// shows that the log was cut short, which the log alone cannot tell from a torn write.
absl::Status CheckLogReachesRows(storage::MetadataStore& metadata, wal::Lsn end);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_OPEN_CHECKS_H_
