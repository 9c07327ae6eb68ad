// Ends the last segment of a log where it lies, for a recovery that has no room to copy it.
// Private to wal/. One call for one file at a time.
#ifndef REPOTXN_WAL_LOG_SEGMENT_SEAL_H_
#define REPOTXN_WAL_LOG_SEGMENT_SEAL_H_

#include "absl/status/status.h"
#include "storage/file_system.h"
#include "wal/log/recovery.h"

namespace repotxn::wal {

// Cuts the file behind its last valid entry, and makes all before that durable, so that another
// segment can continue it. That erases an end mark. Needs no free space. Updates `segment`, which
// is the scan of `path`.
//
// Only the header and the last group can be unsynced. An earlier sync of them may have failed, so
// they are written again. A crash leaves each sector old or new, and the two differ only in the
// record of a group that was torn, and thus never acknowledged. That group may then be lost whole.
//
// Errors: those of the file system; kDataLoss if the file no longer matches its scan.
absl::Status SealSegment(storage::FileSystem& fs, const storage::StorePath& path,
                         ScannedFile* segment);

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_LOG_SEGMENT_SEAL_H_
