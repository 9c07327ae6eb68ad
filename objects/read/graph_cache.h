// The commit-graphs of all repositories of a store, within one bound on their memory. The least
// recently used go first, and the one in use always stays. It also remembers who has none.
//
// An outdated entry makes a walk slower, but not wrong. Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_READ_GRAPH_CACHE_H_
#define REPOTXN_OBJECTS_READ_GRAPH_CACHE_H_

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "objects/format/commit_graph.h"
#include "storage/base/sync.h"
#include "storage/store_path.h"

namespace repotxn::objects {

class GraphCache {
 public:
  explicit GraphCache(int64_t bytes_max) : bytes_max_(bytes_max) {}

  // The graph in the object directory `objects`, or null if none there can be used.
  std::shared_ptr<CommitGraph> Get(storage::FileSystem* fs, const storage::StorePath& objects,
                                   ObjectFormat format) ABSL_LOCKS_EXCLUDED(mutex_);
  // Call it after the files of that graph have changed.
  void Drop(const storage::StorePath& objects) ABSL_LOCKS_EXCLUDED(mutex_);

  int64_t bytes() const { return bytes_->load(); }

 private:
  struct Kept {
    storage::StorePath objects;
    std::shared_ptr<CommitGraph> graph;
    int64_t fixed_bytes() const;
  };
  using UseOrder = std::list<Kept>;

  // Both move entries to `out`, to be freed after the mutex is released.
  void TakeOut(UseOrder::iterator kept, UseOrder* out) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void MakeRoom(UseOrder* out) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const int64_t bytes_max_;
  const PageTable::Account bytes_ = std::make_shared<std::atomic<int64_t>>(0);
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  UseOrder graphs_ ABSL_GUARDED_BY(mutex_);  // The most recently used comes first.
  absl::flat_hash_map<storage::StorePath, UseOrder::iterator> places_ ABSL_GUARDED_BY(mutex_);
  uint64_t drops_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_GRAPH_CACHE_H_
