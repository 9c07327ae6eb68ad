// Checks the layers of a commit-graph and seals them (objects/format/graph_layout.h), leaving out
// commits that are removed. The changed-path filters of the others are copied, which saves most of
// the cost of a new graph.
//
// Git cuts a time to 34 bits, and its generations may then fall from a parent to its child. So the
// times are taken from the commits, and the generations are computed from those.
//
// It checks that the rest is consistent, and not that it agrees with the objects. So the graph must
// be sealed already, or Git must have written it just now.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_REPACK_GRAPH_SEALER_H_
#define REPOTXN_OBJECTS_REPACK_GRAPH_SEALER_H_

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/status/statusor.h"
#include "storage/file_system.h"
#include "storage/object_id.h"

namespace repotxn::objects {

struct GraphSealing {
  ObjectFormat format = ObjectFormat::kSha1;
  // The directory of the repository that will have the result.
  storage::StorePath owner;
  // Directories laid out as repositories: one that has the graph, and one that has none.
  storage::StorePath from, to;
  // These commits are left out, with all that descend from them. It may be null.
  const absl::flat_hash_set<ObjectId>* removed = nullptr;
  // Gives RawCommit::WalkTime() of a commit in a layer that has no current seal. If it is unset,
  // the times in the graph are believed.
  std::function<absl::StatusOr<uint64_t>(const ObjectId&)> time_of = nullptr;
};

struct SealedGraph {
  // The files of the result, relative to `to`. None if no commit is left.
  std::vector<std::string> files;
  int64_t missing_filters = 0;
};

// A layer that does not change is linked. Nothing is synced. It takes memory for three times the
// largest layer. Errors: those of the file system and of `time_of`; kDataLoss if the graph is
// damaged.
absl::StatusOr<SealedGraph> SealGraph(storage::FileSystem& fs, const GraphSealing& sealing);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REPACK_GRAPH_SEALER_H_
