// Finds the objects that a small fetch needs, by walking from the wanted commits to those that the
// client has, and comparing their trees path by path. Private to protocol/.
//
// The result has every object that the wants reach and the haves do not, and only objects that the
// wants reach. Like Git's, it may include some that the client has at another path or in an older
// commit. Commit times only order the walk; wrong ones cannot make it omit an object.
//
// The repository must not be shallow or have grafts. Every call fails with kOutOfRange once the
// work exceeds a fixed budget, with kUnimplemented for a want or have of an unusual type, and with
// the errors of ObjectLookup. Not thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_WALK_H_
#define REPOTXN_PROTOCOL_FETCH_WALK_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/container/inlined_vector.h"
#include "absl/container/node_hash_map.h"
#include "absl/status/statusor.h"
#include "objects/git_objects.h"
#include "objects/read/object_lookup.h"
#include "storage/base/sync.h"
#include "storage/object_id.h"

namespace repotxn::protocol {

// Reads objects within the budget of one fetch.
class FetchObjectReader {
 public:
  // `lookup` must outlive the reader.
  explicit FetchObjectReader(objects::ObjectLookup* lookup) : lookup_(lookup) {}

  absl::StatusOr<objects::ObjectContent> Read(const ObjectId& oid);
  // Accounts for `bytes` of inflated data.
  absl::Status Charge(int64_t bytes);
  objects::ObjectLookup& lookup() const { return *lookup_; }

 private:
  objects::ObjectLookup* const lookup_;
  int64_t bytes_ = 0;
};

// Remembers the links and times of commits between fetches: a merged branch that began long ago
// makes every walk pass the same old commits. They depend only on the id, so nothing gets stale,
// but an entry does not mean that a given repository has the commit. Thread-safe.
class CommitMemo {
 public:
  struct Entry {
    ObjectId tree;
    absl::InlinedVector<ObjectId, 2> parents;
    int64_t time = 0;
  };

  std::optional<Entry> Find(const ObjectId& oid) ABSL_LOCKS_EXCLUDED(mutex_);
  void Add(const ObjectId& oid, const Entry& entry) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<ObjectId, Entry> entries_ ABSL_GUARDED_BY(mutex_);
};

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
};

class FetchWalk {
 public:
  // The arguments must outlive the walk.
  FetchWalk(FetchObjectReader* reader, CommitMemo* memo) : reader_(reader), memo_(memo) {}

  // A commit, or a tag of one.
  absl::Status AddWant(const ObjectId& oid);
  // Returns whether the repository has the commit.
  absl::StatusOr<bool> AddHave(const ObjectId& oid);
  // Whether negotiation can end, because every want reaches a commit that the client has.
  absl::StatusOr<bool> IsReady();
  // Call it once, last.
  absl::StatusOr<PackPlan> Plan();

 private:
  struct Commit : CommitMemo::Entry {
    ObjectId oid;
    bool is_common = false;  // a have reaches it
    bool is_queued = false;  // now or earlier
    bool is_expanded = false;
  };
  // The versions of one path: the client's, and the wanted ones from old to new.
  struct PathVersions {
    std::vector<ObjectId> known;
    std::vector<PackPlan::Object> wanted;
  };

  absl::StatusOr<Commit*> Load(const ObjectId& oid);
  // Returns how many queued commits it changed.
  int MarkCommon(Commit* commit);
  // From new to old.
  absl::StatusOr<std::vector<Commit*>> FindNewCommits();
  // Returns the versions that it added to the plan.
  absl::StatusOr<std::vector<PackPlan::Object>> PlanVersions(const PathVersions& path);
  absl::StatusOr<std::vector<objects::TreeEntry>> ReadTree(const ObjectId& oid);
  // Plans the versions of a directory and appends its changed entries to the two lists.
  absl::Status CompareTrees(const PathVersions& directory, std::vector<PathVersions>* directories,
                            std::vector<PathVersions>* files);

  FetchObjectReader* const reader_;
  CommitMemo* const memo_;
  absl::node_hash_map<ObjectId, Commit> commits_;
  std::vector<Commit*> wants_;
  std::vector<Commit*> haves_;
  bool has_listed_packs_ = false;
  PackPlan plan_;
};

// Adds the tag `oid` and any tags that it points to, and returns the object behind them.
absl::StatusOr<ObjectId> PlanTags(FetchObjectReader& reader, ObjectId oid, PackPlan* plan);

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_WALK_H_
