// Checks that new trees do not nest more deeply than Git walks them.
//
// The depth includes the stored trees that a new one refers to, or several pushes together could
// pass the limit. Few of those are read: a subtree that a stored commit has at the same depth is
// known to fit. No tree is walked more than twice. To check whole packs, use
// objects/write/pack_limits.h.
//
// Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_READ_TREE_DEPTH_H_
#define REPOTXN_OBJECTS_READ_TREE_DEPTH_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "storage/object_id.h"

namespace repotxn::objects {

// Levels of directories below a tree. This is the default of core.maxTreeDepth since Git 2.43, so
// a client could not clone a deeper tree even if the server sent it.
inline constexpr int kTreeDepthMax = 2048;
// Bounds the memory of a walk, since a small pack of deltas can describe many very wide trees.
inline constexpr size_t kWaitingSubtreesMax = 4'000'000;

// The entries of `tree` that are directories, up to the first malformed entry.
std::string DirectoryEntriesOf(absl::string_view tree, ObjectFormat format);

class TreeDepthCheck {
 public:
  // Returns the content of a commit or tree. For a tree, DirectoryEntriesOf() is enough. An object
  // that is not found counts as empty, since connectivity is checked elsewhere.
  using Reader = std::function<absl::StatusOr<std::string>(const ObjectId&)>;

  TreeDepthCheck(ObjectFormat format, Reader read) : format_(format), read_(std::move(read)) {}

  // `stored_commit` is empty, or a commit that was accepted earlier and has a similar tree.
  // Errors: kInvalidArgument beyond the limit, and those of the reader.
  absl::Status Check(const ObjectId& tree, const ObjectId& stored_commit = {});
  // Checks the `roots` of new commits, and then those of the new `trees` that they do not reach.
  absl::Status CheckAll(const std::vector<ObjectId>& roots, const std::vector<ObjectId>& trees,
                        const ObjectId& stored_commit);

 private:
  // An upper bound on the levels below a tree.
  struct Height {
    int levels = 0;
    bool is_exact = true;
  };
  struct Subtree {
    ObjectId oid;
    ObjectId reference;  // The stored tree at the same path, or empty.
  };
  // A tree on the path from the root.
  struct Frame {
    ObjectId oid = {};
    bool needs_exact_height = false;
    Height height = {};
    std::vector<Subtree> waiting = {};
  };

  absl::StatusOr<std::string> ReadDirectories(const ObjectId& tree) const;
  const std::string& ReadReference(const ObjectId& tree);
  ObjectId RootOf(const ObjectId& stored_commit);
  // Adds a tree with these entries to the end of `path_`.
  absl::Status Enter(const Subtree& tree, absl::string_view directories, bool needs_exact_height);
  // Accounts for one subtree of the last frame, or ends that frame.
  absl::Status Step();

  const ObjectFormat format_;
  const Reader read_;
  absl::flat_hash_map<ObjectId, Height> heights_;
  // Many new commits are compared with the same stored one, so its trees are kept.
  absl::flat_hash_map<ObjectId, ObjectId> stored_roots_;
  absl::flat_hash_map<ObjectId, std::string> references_;
  size_t reference_bytes_ = 0;
  std::vector<Frame> path_;
  size_t waiting_ = 0;  // In all frames.
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_TREE_DEPTH_H_
