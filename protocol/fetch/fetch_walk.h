// Finds the objects that a small fetch needs, by walking from the wanted commits to those that the
// client has, and comparing their trees path by path. Private to protocol/.
//
// The result has every object that the wants reach and the haves do not, and only objects that the
// wants reach. Like Git's, it may include some that the client has at another path or in an older
// commit. Commit times only order the walk; wrong ones cannot make it omit an object.
//
// The repository must not be shallow or have grafts. Every call fails with kOutOfRange once the
// work exceeds a fixed budget, with kFailedPrecondition for a want or have of an unusual type, and
// with the errors of ObjectLookup and CommitTable. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_WALK_H_
#define REPOTXN_PROTOCOL_FETCH_WALK_H_

#include <cstdint>
#include <limits>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/container/node_hash_map.h"
#include "absl/status/statusor.h"
#include "objects/git_objects.h"
#include "protocol/fetch/fetch_reader.h"
#include "storage/object_id.h"

namespace repotxn::protocol {

struct PackPlan {
  struct Object {
    ObjectId oid;
    // The previous version at the same path, which is in the plan or known to the client; or empty.
    ObjectId previous = {};
    // The version in the first parent of the commit that introduced it; or empty.
    ObjectId in_parent = {};
  };

  // Does nothing if the object is in the plan already.
  void Add(const Object& object) {
    if (planned.insert(object.oid).second) objects.push_back(object);
  }

  std::vector<Object> objects;
  absl::flat_hash_set<ObjectId> planned;
  // Some of the trees and blobs that the client has.
  absl::flat_hash_set<ObjectId> known_to_client;

  // With a bitmap, the fields above have only the objects that its table lacks.
  const objects::PackTable* table = nullptr;
  objects::ObjectBits stored{0};
  objects::ObjectBits stored_known_to_client{0};
  // Those of `stored` whose earlier versions have been found.
  std::vector<Object> stored_versions;
  // For each pack of the table, whether its entries are sent without a search for better ones.
  std::vector<bool> trusts_pack;
};

class FetchWalk {
 public:
  // The reader must outlive the walk.
  explicit FetchWalk(FetchObjectReader* reader) : reader_(reader) {}

  // Lets the negotiation treat these commits as having no parents. Call it first.
  void CutAt(const std::vector<ObjectId>& commits) { cut_.insert(commits.begin(), commits.end()); }
  // Commits, or tags of commits.
  absl::Status AddWants(const std::vector<ObjectId>& ids);
  // A commit that the repository has, or a tag of one, as go-git offers them.
  absl::Status AddHave(const ObjectId& oid);
  // Whether it is a commit among the haves so far, or a parent of one.
  bool IsImplied(const ObjectId& oid) const { return implied_.contains(oid); }
  // Whether negotiation can end, because every want reaches a commit that the client has.
  absl::StatusOr<bool> IsReady();
  // Call these two once, last, in this order and without cuts. The first fills new_commits().
  absl::Status FindNewCommits();
  absl::StatusOr<PackPlan> Plan();
  // From new to old.
  const std::vector<ObjectId>& new_commits() const { return new_commits_; }
  // After Plan(), the commits of the client that are wanted or are parents of new ones.
  const std::vector<ObjectId>& boundary() const { return boundary_; }

 private:
  struct Commit : objects::CommitHeader {
    ObjectId oid;
  };
  // The versions of one path: the client's, and the wanted ones from old to new.
  struct PathVersions {
    std::vector<ObjectId> known;
    std::vector<PackPlan::Object> wanted;
  };

  absl::StatusOr<const Commit*> Load(const ObjectId& oid);
  // Returns the versions that it added to the plan.
  absl::StatusOr<std::vector<PackPlan::Object>> PlanVersions(const PathVersions& path);
  absl::StatusOr<std::vector<objects::TreeEntry>> ReadTree(const ObjectId& oid);
  // Plans the versions of a directory and appends its changed entries to the two lists.
  absl::Status CompareTrees(const PathVersions& directory, std::vector<PathVersions>* directories,
                            std::vector<PathVersions>* files);

  FetchObjectReader* const reader_;
  absl::node_hash_map<ObjectId, Commit> commits_;
  std::vector<ObjectId> wants_, haves_;  // They are loaded.
  absl::flat_hash_set<ObjectId> cut_, implied_;
  uint64_t oldest_have_ = std::numeric_limits<uint64_t>::max();
  int negotiation_steps_ = 0;  // Of all calls of IsReady().
  std::vector<ObjectId> new_commits_, boundary_;
  PackPlan plan_;
};

// Adds the tag `oid` and any tags that it points to, and returns the object behind them. Without a
// `plan` it only peels.
absl::StatusOr<ObjectId> PlanTags(FetchObjectReader& reader, ObjectId oid, PackPlan* plan);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_WALK_H_
