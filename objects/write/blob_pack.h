// Turns a stream of any length into a pack that holds it as one blob, in constant memory. Private
// to the library. Thread-safe for different files.
#ifndef REPOTXN_OBJECTS_WRITE_BLOB_PACK_H_
#define REPOTXN_OBJECTS_WRITE_BLOB_PACK_H_

#include "absl/status/statusor.h"
#include "objects/git_child.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Reads `content` to its end and returns a source of the pack. A pack states the size of an object
// first, so the compressed content waits in the new file `spool`, which the caller removes.
//
// Errors: those of `content` and of the file system; kResourceExhausted without memory.
absl::StatusOr<InputSource> PackOneBlob(storage::FileSystem& fs, const storage::StorePath& spool,
                                        ObjectFormat format, const InputSource& content);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_WRITE_BLOB_PACK_H_
