// Copies files into directories that a hook or another writing process may change. Private to txn/.
//
// Errors are those of the file system and may leave a partial result. Nothing is synced.
// Thread-safe for different directories.
#ifndef REPOTXN_TXN_PRIVATE_FILES_H_
#define REPOTXN_TXN_PRIVATE_FILES_H_

#include "absl/status/status.h"
#include "storage/file_system.h"
#include "storage/ref_format.h"

namespace repotxn::txn {

// Copies a file or a directory tree, replacing files that exist at `to`. `from` may be absent.
absl::Status CopyTree(storage::FileSystem& fs, const storage::StorePath& from,
                      const storage::StorePath& to);

// Replaces every file of a snapshot outside objects/ with a copy, so that writing in place or
// changing a mode affects no other directory. Needs no latch: the store replaces live files by
// rename, so the content behind a hard link does not change.
absl::Status BreakHardLinks(storage::FileSystem& fs, const storage::StorePath& snapshot);

// The same, except for packed-refs and the tables of a repository in `format`. They grow with the
// refs, and Git never writes them in place.
absl::Status BreakHardLinksForGit(storage::FileSystem& fs, const storage::StorePath& snapshot,
                                  RefFormat format);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PRIVATE_FILES_H_
