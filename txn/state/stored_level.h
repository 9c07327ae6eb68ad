// The format level (wal/format/format_level.h) that STORE and its copy meta/STORE record. It only
// rises, and it rises before data of the new level is written. The caller holds LOCK and makes one
// call at a time.
#ifndef REPOTXN_TXN_STATE_STORED_LEVEL_H_
#define REPOTXN_TXN_STATE_STORED_LEVEL_H_

#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "wal/format/format_level.h"

namespace repotxn::txn {

// The higher level of the two files, which differ after an interrupted raise. A file that is
// missing or cannot be parsed is ignored.
absl::StatusOr<wal::FormatLevel> ReadStoredLevel(storage::FileSystem& fs);

// Raises STORE, and the copy if it exists, to at least `level`. Durable on return. After a failure
// or a crash each file is intact, at the old level or the new one. staging/ must exist.
//
// A call after a failed one must `rewrite` files that look raised already: their sync may have
// failed, and repeating only the sync would prove nothing.
absl::Status RaiseStoredLevel(storage::FileSystem& fs, wal::FormatLevel level,
                              bool rewrite = false);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_STORED_LEVEL_H_
