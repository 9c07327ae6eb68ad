// Saves the history of a damaged store that a copy replaces: private to txn/.
//
// After the sequencer was restored from a backup, a single node may hold acknowledged commits. The
// store must be closed and locked.
#ifndef REPOTXN_TXN_COPY_HISTORY_H_
#define REPOTXN_TXN_COPY_HISTORY_H_

#include "storage/file_system.h"
#include "wal/format/entry_codec.h"

namespace repotxn::txn {

// Whether the local log is readable and ends cleanly at `position`. An earlier end would not prove
// that it is a prefix: the damage may be the loss of its newest segment.
bool LogEndsAt(storage::FileSystem& fs, const wal::LogPosition& position);

// Moves meta/ and log/, without spare segments, into `backup`, and links payload/ there. Durable on
// success. Errors are those of the file system.
absl::Status SaveHistory(storage::FileSystem& fs, const storage::StorePath& backup);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COPY_HISTORY_H_
