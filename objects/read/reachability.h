// Walks the history in a PackTable without a Git process.
//
// Git looks up every entry of every tree. This walk compares a tree with the last one at the same
// path and looks up only the entries that differ.
//
// It handles complete, well-formed histories only. It fails on anything else, such as a missing
// object or a link of the wrong type, and the caller then lets Git decide.
//
// Not thread-safe. The table must outlive the walk.
#ifndef REPOTXN_OBJECTS_REACHABILITY_H_
#define REPOTXN_OBJECTS_REACHABILITY_H_

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/inlined_vector.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/format/bitmap_file.h"
#include "objects/read/pack_table.h"
#include "storage/object_id.h"

namespace repotxn::objects {

class ReachabilityWalk {
 public:
  // Called with each newly reached object and its path, which is empty outside of trees.
  using Visitor = std::function<void(uint32_t object, absl::string_view path)>;

  struct Commit {
    uint64_t time = 0;
    uint32_t tree = 0;
    absl::InlinedVector<uint32_t, 2> parents;
  };

  ReachabilityWalk(PackTable* table, Visitor visit) : table_(table), visit_(std::move(visit)) {}

  // Lets the walk end at each object that the table lacks and `accept` is true for. It is told the
  // type that the link gives. Such an object has the number kElsewhere. Only for VisitAll().
  using Boundary = std::function<bool(const ObjectId&, ObjectType)>;
  static constexpr uint32_t kElsewhere = UINT32_MAX;
  void EndAt(Boundary accept) { accept_ = std::move(accept); }

  // Visits everything that `tips` reach, once, with the commits in the order of `git rev-list`.
  absl::Status VisitAll(const std::vector<ObjectId>& tips);

  // The object behind `tip` and any tags, which are appended to `tags`.
  absl::StatusOr<uint32_t> Peel(const ObjectId& tip, std::vector<uint32_t>* tags);
  // Requires a commit. The result is cached.
  absl::StatusOr<Commit> ReadCommit(uint32_t object);
  // Adds a tree or blob and all that it contains to `bits`. Every tree that is in `bits` already
  // must have its contents there too.
  absl::Status AddContents(uint32_t object, ObjectBits* bits);

 private:
  struct SeenTree {
    uint32_t object = 0;
    PackTable::Content content;
  };

  absl::StatusOr<uint32_t> Resolve(absl::string_view id, ObjectType type) const;
  absl::Status AddAtPath(uint32_t object, int depth, ObjectBits* bits);
  absl::Status AddChangedEntries(absl::string_view tree, absl::string_view known, int depth,
                                 ObjectBits* bits);

  PackTable* const table_;
  const Visitor visit_;
  absl::flat_hash_map<uint32_t, Commit> commits_;
  Boundary accept_;
  std::string path_;
  absl::flat_hash_map<std::string, SeenTree> last_trees_;  // By path.
  size_t last_trees_bytes_ = 0;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_REACHABILITY_H_
