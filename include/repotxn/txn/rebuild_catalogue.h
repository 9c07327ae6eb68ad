// Replaces a lost or damaged meta/ from the repository directories, their symlinks and the retained
// log. docs/server/troubleshooting.md lists what comes back and what does not.
#ifndef REPOTXN_TXN_REBUILD_CATALOGUE_H_
#define REPOTXN_TXN_REBUILD_CATALOGUE_H_

#include <cstdint>
#include <string>
#include <vector>

#include "../txn/store.h"
#include "absl/status/statusor.h"

namespace repotxn::txn {

// The directories in lost-found/ that hold an old meta/ are named this, followed by a number.
inline constexpr absl::string_view kOldCataloguePrefix = "catalogue-";

struct RebuildReport {
  wal::Lsn committed_lsn;
  int64_t repositories = 0;
  int64_t deleted_repositories = 0;
  // For people, one line each: what was lost, renamed or moved, and what still needs attention.
  std::vector<std::string> notes;
};

// Rebuilds the catalogue of a store that is not open, whether it was closed cleanly or not. On
// success the result is durable and the store is closed cleanly. After a crash or an error, call it
// again. `options` are used to open the store once at the end. The environment must have a file
// system, and neither `replication` nor `open_metadata`.
//
// A repository whose name is lost becomes a deleted one with the path "recovered/<id>". Neither it
// nor what it borrows from is purged by itself.
//
// Errors
//   kNotFound            there is no store.
//   kUnavailable         another process has the store open.
//   kFailedPrecondition  meta/ is intact, the directory belongs to a cluster node, or a repository
//                        borrows from one that has lost its name. The message says how to name it.
//   kDataLoss            STORE, CLEAN, the log or an alternates file is damaged as well.
//   kUnimplemented       the store was written by a newer version.
//   kInvalidArgument     the environment is not as described.
// None of these changes meta/ or the log. Errors of the file system are passed on.
//
// Thread-safe; concurrent calls exclude each other through the store's LOCK.
absl::StatusOr<RebuildReport> RebuildCatalogue(const Environment& environment,
                                               const StoreOptions& options = {});

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REBUILD_CATALOGUE_H_
