// The packs that are open now, of all repositories of a store: handles and indexes, least recently used first out.
//
// A server has many repositories, each with packs of its own, and more of them than it may open files. So the stores of a
// process have one bound on their packs together. A busy repository gets what idle ones do not use.
//
// Keyed by path below the store's root, without suffix (…/objects/pack/pack-x). Whoever removes a pack drops it here;
// a handle that somebody still uses lives on until he lets it go.
//
// Invariant I1: at most `packs` are kept, with at most `index_bytes` of indexes in memory; the newest one always. An index
// that has gained pages counts with them from the next call on.
//
// Thread-safe; the latch is a leaf, held for an instant, never over input or output.
#ifndef REPOTXN_OBJECTS_OPEN_PACKS_H_
#define REPOTXN_OBJECTS_OPEN_PACKS_H_

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "objects/read/object_cache.h"
#include "objects/read/object_reader.h"
#include "storage/base/sync.h"
#include "storage/store_path.h"

namespace repotxn::objects {

class GraphCache;

class OpenPacks {
 public:
  struct Limits {
    // A pack takes one descriptor, two when its index is not held in memory. At least 1.
    int64_t packs = 64;
    int64_t index_bytes = int64_t{256} << 20;
    int64_t cached_object_bytes = int64_t{32} << 20;
    // `packs` bounds all that have this set together, and they close packs when the process is out of descriptors.
    bool is_of_process = false;
  };
  // What all stores may keep: half of the descriptors that the process may have.
  static Limits LimitsOfProcess();

  explicit OpenPacks(Limits limits);
  ~OpenPacks();
  OpenPacks(const OpenPacks&) = delete;
  OpenPacks& operator=(const OpenPacks&) = delete;

  // The open pack, or null.
  std::shared_ptr<const Pack> Find(const storage::StorePath& stem);
  // Keeps it, in the place of another of that name, and closes those for which there is no more room.
  void Keep(const storage::StorePath& stem, std::shared_ptr<const Pack> pack);
  void Drop(const storage::StorePath& stem);
  // Drops every pack below `directory`. Takes time in proportion to all that are kept.
  void DropBelow(const storage::StorePath& directory);

  int64_t size() const;
  // The inflated objects of the same repositories.
  ObjectCache& cache() { return cache_; }
  // Their commit-graphs, which may take half as much memory as the indexes.
  GraphCache& graphs() { return *graphs_; }

 private:
  class Membership;
  struct Kept {
    storage::StorePath stem;
    std::shared_ptr<const Pack> pack;
  };
  using UseOrder = std::list<Kept>;
  // Moves a pack to `out`, to be closed after the latch is released.
  void TakeOut(UseOrder::iterator kept, UseOrder* out);
  void MakeRoom(UseOrder* out);

  const Limits limits_;
  ObjectCache cache_;
  const std::unique_ptr<GraphCache> graphs_;
  const std::shared_ptr<std::atomic<int64_t>> paged_bytes_ = std::make_shared<std::atomic<int64_t>>(0);
  // Guards the next three. It has no rank, because a file may be opened under any mutex.
  mutable std::mutex mutex_;
  UseOrder packs_;  // the one used last in front
  absl::flat_hash_map<storage::StorePath, UseOrder::iterator> places_;
  int64_t index_bytes_ = 0;
  const std::unique_ptr<Membership> membership_;  // Last, since other stores call it.
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_OPEN_PACKS_H_
