#include "services/replica/node_directory.h"

#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

absl::Status CheckNotNodeDirectory(storage::FileSystem& fs) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_node, storage::Exists(fs, layout::NodeFile()));
  if (!is_node) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "this directory belongs to a cluster node and is read-only outside its cluster; start the "
      "server with --cluster, use cluster::Node::Open, or see \"Leaving a cluster\" in "
      "docs/server/cluster.md");
}

absl::Status MarkNodeDirectory(storage::FileSystem& fs, const wal::NodeName& self) {
  REPOTXN_ASSIGN_OR_RETURN(const bool is_node, storage::Exists(fs, layout::NodeFile()));
  if (is_node) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(fs, layout::NodeFile(), self.text() + "\n"));
  return fs.SyncDirectory(storage::StorePath());
}

}  // namespace repotxn::txn
