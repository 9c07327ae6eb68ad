// Reads and writes the Git objects of one repository in a transaction, without a subprocess.
// Obtained from Transaction::Objects(). See docs/library/objects.md.
//
// Reads see the repository, its pools, and what the transaction has staged or written. An object
// that was read is a dependency of the commit, as with Transaction::ObjectExists().
//
// Written objects can be used at once, also by Transaction::UpdateRef(). They become durable and
// visible to others when the transaction commits. A call that fails writes nothing.
//
// Errors, in addition to those of every Transaction call
//   kNotFound            no such revision, object or path.
//   kInvalidArgument     a malformed revision, path or id, or content that `git fsck --strict`
//                        rejects or that would make `git log` or a checkout fail.
//   kFailedPrecondition  an object has the wrong type, or a new object names a missing one.
//   kOutOfRange          the object exceeds objects::kObjectBytesMax, or 1 MiB for a new commit or
//                        tag.
//   kDataLoss            a stored object is damaged or lost.
//   kResourceExhausted   the disk is full, or more than 64 tags are nested.
//   kDeadlineExceeded, kCancelled  as set in BeginOptions.
//
// Owned by the transaction and valid until that is destroyed. One caller at a time may use the two.
#ifndef REPOTXN_TXN_REPOSITORY_OBJECTS_H_
#define REPOTXN_TXN_REPOSITORY_OBJECTS_H_

#include <string>
#include <vector>

#include "../objects/git_objects.h"
#include "../objects/object_type.h"
#include "../storage/object_id.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"

namespace repotxn::txn {

class RepositoryObjects {
 public:
  virtual ~RepositoryObjects() = default;

  virtual ObjectFormat format() const = 0;

  // Accepts HEAD, a full or short ref name or a full object id, followed by any of ~N, ^N, ^{} and
  // ^{type}, and last by :path. A short name that stands for refs with different values, such as a
  // tag and a branch, is kInvalidArgument. Every ref that it may stand for is a declared read.
  virtual absl::StatusOr<ObjectId> Resolve(absl::string_view revision) = 0;

  // Type and size, for an object of any size.
  virtual absl::StatusOr<objects::ObjectInfo> Info(const ObjectId& oid) = 0;
  // The exact bytes.
  virtual absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid) = 0;
  virtual absl::StatusOr<objects::Tag> ReadTag(const ObjectId& oid) = 0;

  // The following calls peel tags, and take a commit where they need a tree.
  //
  // Lists the stored parents, even if a shallow repository lacks them.
  virtual absl::StatusOr<objects::Commit> ReadCommit(const ObjectId& oid) = 0;
  virtual absl::StatusOr<std::vector<objects::TreeEntry>> ReadTree(const ObjectId& oid) = 0;
  virtual absl::StatusOr<std::string> ReadBlob(const ObjectId& oid) = 0;
  // "" is the root tree. Symlinks are not followed.
  virtual absl::StatusOr<objects::TreeEntry> FindPath(const ObjectId& root,
                                                      absl::string_view path) = 0;
  // The content of a file or the target of a symlink. kFailedPrecondition for a directory or a
  // submodule.
  virtual absl::StatusOr<std::string> ReadPath(const ObjectId& root, absl::string_view path) = 0;
  virtual absl::StatusOr<std::string> ReadPath(absl::string_view revision,
                                               absl::string_view path) = 0;
  // A commit is its own ancestor. History ends at shallow commits, here and in Resolve().
  virtual absl::StatusOr<bool> IsAncestor(const ObjectId& ancestor, const ObjectId& descendant) = 0;

  // Each returns the id of the new object. Everything that it names must exist already.
  virtual absl::StatusOr<ObjectId> Write(objects::ObjectType type, absl::string_view content) = 0;
  virtual absl::StatusOr<ObjectId> WriteBlob(absl::string_view content) = 0;
  // The entries may be in any order.
  virtual absl::StatusOr<ObjectId> WriteTree(std::vector<objects::TreeEntry> entries) = 0;
  virtual absl::StatusOr<ObjectId> WriteCommit(const objects::Commit& commit) = 0;
  // Does not create a ref.
  virtual absl::StatusOr<ObjectId> WriteTag(const objects::Tag& tag) = 0;

  // Applies `edits` in order to the tree of `base`, or to the empty tree for ObjectId(), and
  // returns the new tree. Creates missing directories and removes those that become empty.
  //
  // Errors: kNotFound, a path to remove, move or give a mode is absent; kAlreadyExists, the target
  // of a move is taken; kFailedPrecondition, a file would replace a directory or the reverse;
  // kOutOfRange, more than 512 MiB of new content, or paths in more than 500,000 directories.
  virtual absl::StatusOr<ObjectId> EditTree(const ObjectId& base,
                                            absl::Span<const objects::TreeEdit> edits) = 0;

  // The ids of the history of `tip`, newest first, as `git rev-list` lists them. Peels tags, and
  // ends at shallow commits. A path that never existed gives an empty list. kFailedPrecondition if
  // names with a slash in a tree make the changes of the path ambiguous.
  virtual absl::StatusOr<std::vector<ObjectId>> Log(const ObjectId& tip,
                                                    const objects::LogOptions& options) = 0;
  // The numbers of `git rev-list --count --left-right TIP...BASE`, each at most `limit`. Where the
  // commit-graph has the commits, the walk ends once both are known up to that limit.
  //
  // This and every other walk of history gives kOutOfRange after reading 10 million links to
  // parents that the commit-graph lacks. Wrong dates in commits change no count and no range.
  virtual absl::StatusOr<objects::AheadBehind> CountAheadBehind(const ObjectId& tip,
                                                                const ObjectId& base,
                                                                int64_t limit = INT64_MAX) = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPOSITORY_OBJECTS_H_
