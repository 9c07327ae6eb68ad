// Inflated objects of all repositories of a store, within one bound. The least recently used go
// first.
//
// A push mostly builds on what the last one brought, and finds that here by its id, whichever pack
// has it by then. Readers keep objects by their place in a pack, which needs no hash, serves all
// borrowers of a pool, and makes each object a base for the next delta. Either kind may fill the
// cache, but takes room from the other only up to half of it. So a scan cannot displace what recent
// pushes have left.
//
// An entry says what an id or a place in a pack stands for, which never changes. It does not say
// that a repository has the object, so nothing is invalidated when packs are merged or pruned.
// The pages of a log keep their ids among the entries of readers (commit_log.h).
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_READ_OBJECT_CACHE_H_
#define REPOTXN_OBJECTS_READ_OBJECT_CACHE_H_

#include <array>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/types/variant.h"
#include "objects/object_type.h"
#include "storage/base/sync.h"
#include "storage/object_id.h"

namespace repotxn::objects {

using SharedBytes = std::shared_ptr<const std::string>;

inline SharedBytes ShareBytes(std::string bytes) {
  return std::make_shared<const std::string>(std::move(bytes));
}

struct CachedObject {
  ObjectType type = ObjectType::kBlob;
  SharedBytes content = nullptr;  // Null for a place in a pack of which only the type was read.
  SharedBytes stream = nullptr;   // The content as a zlib stream, if one was at hand.
  int depth = 0;                  // For a place in a pack, the number of deltas that lead to it.
  // For the place of a well-formed and sorted tree, where each of its entries begins.
  std::shared_ptr<const std::vector<uint32_t>> entries = nullptr;
  int64_t size = -1;  // For a place without `content`, the size of that if it was read.
};

class ObjectCache {
 public:
  // An id in the scope of a repository, or an offset in the scope of an open pack. Repositories
  // share no ids, so a forged index in one of them cannot reveal the content of another.
  using Key = std::pair<uint64_t, absl::variant<ObjectId, int64_t>>;
  // Returns a scope that this process has not used before.
  static uint64_t NewScope();

  explicit ObjectCache(int64_t bytes_max) : bytes_max_(bytes_max) {}

  std::optional<CachedObject> Find(const Key& key) ABSL_LOCKS_EXCLUDED(mutex_);
  // Replaces the entry of `key`. Ignores an object that needs over a sixteenth of the bound.
  void Keep(const Key& key, CachedObject object) ABSL_LOCKS_EXCLUDED(mutex_);
  // False if Keep() would ignore content of this size, so that copying it would be wasted.
  bool MayKeep(size_t bytes) const { return std::cmp_less_equal(bytes, bytes_max_ / 16); }

 private:
  using UseOrder = std::list<std::pair<Key, CachedObject>>;
  // The entries with one kind of key.
  struct Share {
    UseOrder objects;  // The most recently used comes first.
    int64_t bytes = 0;
  };
  // Moves an entry to `out`, to be freed after the mutex is released.
  void TakeOut(UseOrder::iterator kept, UseOrder* out) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const int64_t bytes_max_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::array<Share, 2> shares_ ABSL_GUARDED_BY(mutex_);  // By the index of the key's variant.
  absl::flat_hash_map<Key, UseOrder::iterator> places_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_OBJECT_CACHE_H_
