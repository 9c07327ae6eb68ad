// The new objects of one call, each checked against the repository and the earlier ones. Dropping
// the batch undoes the call. Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_OBJECT_BATCH_H_
#define REPOTXN_OBJECTS_OBJECT_BATCH_H_

#include <functional>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/types/span.h"
#include "objects/read/object_graph.h"
#include "objects/read/pending_objects.h"

namespace repotxn::objects {

inline constexpr int64_t kBatchBytesMax = 512 << 20;

// kOutOfRange above kBatchBytesMax.
absl::Status CheckBatchBytes(int64_t bytes);

class ObjectBatch final : public ObjectSource {
 public:
  // Sees each object before it is added, and may refuse it.
  using Watch = std::function<absl::Status(const ObjectId&, ObjectType)>;

  // `repository` must outlive the batch.
  explicit ObjectBatch(ObjectSource* repository, Watch watch = nullptr)
      : repository_(repository), watch_(std::move(watch)) {}

  ObjectFormat format() const override { return repository_->format(); }
  absl::StatusOr<ObjectInfo> Info(const ObjectId& oid) override;
  absl::StatusOr<ObjectContent> Read(const ObjectId& oid) override;
  std::optional<CachedObject> Peek(const ObjectId& oid) override {
    return objects_.Find(oid) != nullptr ? std::nullopt : repository_->Peek(oid);
  }
  absl::StatusOr<bool> IsShallow(const ObjectId& commit) override {
    return repository_->IsShallow(commit);
  }

  // Adds the object even if the repository has it, since that copy may be about to be pruned.
  // Errors: those of CheckNewObject(); kFailedPrecondition for a missing or wrongly typed link.
  absl::StatusOr<ObjectId> Add(ObjectType type, absl::string_view content);
  // Adds a tree, and looks only at the targets of `changed`. The other `entries` must come from a
  // tree of the repository.
  absl::StatusOr<ObjectId> AddEditedTree(std::vector<TreeEntry> entries,
                                         absl::Span<const TreeEntry> changed);
  // Adds an object that Git has made from stored ones, whose irregularities it may have kept.
  // Nothing is checked: the caller adds whatever it names and the repository lacks.
  absl::StatusOr<ObjectId> AddUnchecked(ObjectType type, absl::string_view content) {
    return Insert(type, content);
  }
  // Whether `link` names an object of that type. Errors: kFailedPrecondition.
  absl::Status CheckLink(const ObjectId& link, ObjectType type);

  // Whether the object was added here, even if the repository has it too.
  bool Holds(const ObjectId& oid) const { return objects_.Find(oid) != nullptr; }
  PendingObjects Release() && { return std::move(objects_); }

 private:
  absl::Status CheckTargets(absl::Span<const TreeEntry> entries);
  absl::StatusOr<ObjectId> Insert(ObjectType type, absl::string_view content);

  ObjectSource* const repository_;
  const Watch watch_;
  PendingObjects objects_;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OBJECT_BATCH_H_
