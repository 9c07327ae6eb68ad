// Follows the links between objects: tags, parents and paths. Private to the library.
//
// Errors
//   kNotFound            an object that the caller named, or a path, does not exist.
//   kFailedPrecondition  the object has another type.
//   kDataLoss            an object is malformed, or one that it links to is missing.
//
// As thread-safe as the source.
#ifndef REPOTXN_OBJECTS_OBJECT_GRAPH_H_
#define REPOTXN_OBJECTS_OBJECT_GRAPH_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/git_objects.h"
#include "objects/read/object_cache.h"

namespace repotxn::objects {

class CommitGraph;

// What a walk needs of a commit.
struct CommitHeader {
  ObjectId tree;
  absl::InlinedVector<ObjectId, 2> parents;
  uint64_t time = 0;  // RawCommit::WalkTime()
};

class ObjectSource {
 public:
  virtual ~ObjectSource() = default;
  virtual ObjectFormat format() const = 0;
  // kNotFound if absent.
  virtual absl::StatusOr<ObjectInfo> Info(const ObjectId& oid) = 0;
  virtual absl::StatusOr<ObjectContent> Read(const ObjectId& oid) = 0;
  // What Read() would copy from the cache, if anything.
  virtual std::optional<CachedObject> Peek(const ObjectId& /*oid*/) { return std::nullopt; }
  // With the parents of a shallow commit too. A source that remembers headers need not read it.
  virtual absl::StatusOr<CommitHeader> ReadHeader(const ObjectId& commit);
  // Whether history is cut off below this commit.
  virtual absl::StatusOr<bool> IsShallow(const ObjectId& commit) = 0;
  // Null if there is none, or if history is cut off anywhere.
  virtual absl::StatusOr<std::shared_ptr<CommitGraph>> Graph() { return nullptr; }
  // Fails once the work has to end. Reads check that too, so it is for work that needs none.
  virtual absl::Status CheckLimits() { return absl::OkStatus(); }
};

absl::Status CheckObjectType(const ObjectId& oid, ObjectType found, ObjectType expected);

// For the result of reading an object that a ref or another object names: it has to exist.
template <typename T>
absl::StatusOr<T> MustExist(absl::StatusOr<T> result) {
  if (absl::IsNotFound(result.status())) return absl::DataLossError(result.status().message());
  return result;
}

// These do not peel.
absl::StatusOr<std::string> LoadContent(ObjectSource& source, const ObjectId& oid, ObjectType type);
absl::StatusOr<SharedBytes> ShareContent(ObjectSource& source, const ObjectId& oid,
                                         ObjectType type);
// The content, with the index of its entries if the cache has one.
absl::StatusOr<CachedObject> ShareTree(ObjectSource& source, const ObjectId& oid);
absl::StatusOr<std::vector<TreeEntry>> LoadTree(ObjectSource& source, const ObjectId& oid);
absl::StatusOr<std::optional<TreeEntry>> LoadEntryOf(ObjectSource& source, const ObjectId& tree,
                                                     absl::string_view name);
// The commit without its parents if it is shallow.
absl::StatusOr<Commit> LoadCommitInHistory(ObjectSource& source, const ObjectId& oid);

// `<oid>^{type}`, or `<oid>^{}` without a type.
absl::StatusOr<ObjectId> PeelTo(ObjectSource& source, const ObjectId& oid,
                                std::optional<ObjectType> type);

// The components, as views into `path`. kInvalidArgument if one is empty, "." or "..".
absl::StatusOr<std::vector<absl::string_view>> SplitTreePath(absl::string_view path);

// The entry at `path` below `root`, which is peeled to a tree. "" is that tree. A directory's path
// may end in a slash.
absl::StatusOr<TreeEntry> FindTreeEntry(ObjectSource& source, const ObjectId& root,
                                        absl::string_view path);

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OBJECT_GRAPH_H_
