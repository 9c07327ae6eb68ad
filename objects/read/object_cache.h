// Inflated objects of all repositories of a store, within one bound. The least recently used go
// first. A push mostly builds on what the last one brought, and finds that here.
//
// An entry says what an id or a place in a pack stands for, which never changes. It does not say
// that a repository has the object, so nothing is invalidated when packs are merged or pruned.
//
// Private to the library. Thread-safe.
#ifndef REPOTXN_OBJECTS_READ_OBJECT_CACHE_H_
#define REPOTXN_OBJECTS_READ_OBJECT_CACHE_H_

#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>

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

 private:
  using UseOrder = std::list<std::pair<Key, CachedObject>>;
  // Moves an entry to `out`, to be freed after the mutex is released.
  void TakeOut(UseOrder::iterator kept, UseOrder* out) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const int64_t bytes_max_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  UseOrder objects_ ABSL_GUARDED_BY(mutex_);  // The most recently used comes first.
  absl::flat_hash_map<Key, UseOrder::iterator> places_ ABSL_GUARDED_BY(mutex_);
  int64_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_OBJECT_CACHE_H_
