// Finds the commits of `git rev-list TIPS --not --all`. Private to protocol/. Not thread-safe.
//
// A commit that the repository does not have is new. One that it has may be new too, because it
// may be borrowed, or left over from a refused ref. Only for those are the refs walked, newest
// commit first, until the two walks meet. As in Git, wrong commit times can end that walk too
// early. The result then has old commits too, but it never lacks a new one.
#ifndef REPOTXN_PROTOCOL_PUSH_NEW_COMMIT_WALK_H_
#define REPOTXN_PROTOCOL_PUSH_NEW_COMMIT_WALK_H_

#include <cstddef>
#include <cstdint>
#include <limits>
#include <queue>
#include <utility>
#include <vector>

#include "absl/container/node_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "objects/read/object_graph.h"
#include "storage/object_id.h"

namespace repotxn::protocol {

class NewCommitWalk {
 public:
  // Most pushes build on HEAD or on the refs that they update, so those are tried first.
  enum class Refs : uint8_t { kLikely, kAll };

  // The repository before the push.
  class Repository {
   public:
    virtual ~Repository() = default;
    virtual absl::StatusOr<bool> Has(const ObjectId& commit) = 0;
    // The commits that refs lead to. It is asked only after Has() was true.
    virtual absl::StatusOr<std::vector<ObjectId>> Tips(Refs which) = 0;
  };

  // `source` has the pushed and the stored commits. The arguments must outlive the walk.
  NewCommitWalk(objects::ObjectSource* source, Repository* repository)
      : source_(source), repository_(repository) {}

  // Lists the new commits that the commits `tips` reach, each after its parents. Later calls reuse
  // the work. Errors are those of the constructor's arguments, and kOutOfRange beyond 10 million
  // parent links. They are permanent.
  absl::StatusOr<std::vector<ObjectId>> From(absl::Span<const ObjectId> tips);

 private:
  // kDoubtful: the tips reach it and the repository has it, but no ref is known to reach it.
  enum class Age : uint8_t { kUnknown, kNew, kDoubtful, kOld };
  struct Node {
    std::vector<ObjectId> parents;
    int64_t time = 0;
    Age age = Age::kUnknown;
    bool is_queued = false;
  };

  absl::StatusOr<std::vector<ObjectId>> Walk(absl::Span<const ObjectId> tips);
  absl::StatusOr<Node*> Load(const ObjectId& oid);
  // Gives an age to all that `tips` reach without passing a commit that the repository has.
  absl::Status FindStored(absl::Span<const ObjectId> tips);
  // Raises the age of `node` to kDoubtful or kOld, and queues it to pass that on to its parents.
  void Mark(Node* node, Age age);
  absl::Status MarkOldFrom(Refs which, bool* has_marked);
  std::vector<ObjectId> List(absl::Span<const ObjectId> tips) const;

  objects::ObjectSource* const source_;
  Repository* const repository_;
  absl::Status status_;
  absl::node_hash_map<ObjectId, Node> nodes_;
  size_t edges_ = 0;
  // By commit time, and then first come, first served.
  std::priority_queue<std::pair<std::pair<int64_t, int64_t>, Node*>> queue_;
  int64_t arrivals_ = 0;
  int64_t doubtful_ = 0;
  int64_t doubtful_queued_ = 0;
  int64_t oldest_doubtful_ = std::numeric_limits<int64_t>::max();
  bool has_likely_refs_ = false;
  bool has_all_refs_ = false;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PUSH_NEW_COMMIT_WALK_H_
