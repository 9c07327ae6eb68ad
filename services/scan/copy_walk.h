// The rows and files that make up a copy of a store, for another node or for a backup.
//
// The store may change during a walk. The result is usable if it follows a checkpoint, the rows are
// read before the view of the files is opened, and the entries after that checkpoint are replayed
// over it.
// Thread-safe.
#ifndef REPOTXN_TXN_REPLICATION_COPY_WALK_H_
#define REPOTXN_TXN_REPLICATION_COPY_WALK_H_

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "services/scan/copy_stream.h"
#include "storage/file_system.h"
#include "storage/kv/metadata_store.h"
#include "txn/apply/copy_view.h"

namespace repotxn::txn {

// Rows about the backups that this node has written. They are not copied.
inline constexpr absl::string_view kLocalBackupPrefix = "m/backups/";

// Visits the rows that begin with `prefix` in key order, except those that belong to this node.
absl::Status VisitCopiedRows(
    storage::MetadataStore& metadata, absl::string_view prefix,
    absl::FunctionRef<absl::Status(absl::string_view key, absl::string_view value)> visit);

// Visits everything below `directory`, in the order of IsVisitedBefore(). Leaves out what
// disappears, and the paths for which `skips` is true, with all below them.
absl::Status VisitCopiedItems(
    CopyView& view, const storage::StorePath& directory,
    absl::FunctionRef<bool(const storage::StorePath& path)> skips,
    absl::FunctionRef<absl::Status(const CopiedItem& item, absl::Time modified)> visit);

// Compares paths component by component.
bool IsVisitedBefore(const storage::StorePath& a, const storage::StorePath& b);

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_COPY_WALK_H_
