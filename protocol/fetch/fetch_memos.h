// What the server remembers between the fetches that it answers itself. Each memo has a fixed
// bound, and none can get stale. Private to protocol/. Thread-safe.
#ifndef REPOTXN_PROTOCOL_FETCH_FETCH_MEMOS_H_
#define REPOTXN_PROTOCOL_FETCH_FETCH_MEMOS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "objects/read/bitmapped_packs.h"
#include "objects/read/object_graph.h"
#include "protocol/fetch/delta_encoder.h"
#include "storage/base/sync.h"

namespace repotxn::protocol {

// Remembers the links and times of commits between fetches: a merged branch that began long ago
// makes every walk pass the same old commits. They depend only on the id, so nothing gets stale,
// but an entry does not mean that a given repository has the commit.
class CommitMemo {
 public:
  using Entry = objects::CommitHeader;

  std::optional<Entry> Find(const ObjectId& oid) ABSL_LOCKS_EXCLUDED(mutex_);
  void Add(const ObjectId& oid, const Entry& entry) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<ObjectId, Entry> entries_ ABSL_GUARDED_BY(mutex_);
};

// The pack entries that had to be computed, and the sketches that led to them. The next fetch needs
// nearly the same ones. An entry does not mean that a given repository has the object.
class EntryMemo {
 public:
  struct Object {
    objects::ObjectType type = objects::ObjectType::kBlob;
    size_t size = 0;
    std::string compressed = {};  // Empty for a sketch, and for a delta that is not worth sending.
    ContentSketch sketch = {};
  };
  // An object and its base. The base is empty for the whole object, and is the object itself for
  // its sketch.
  using Key = std::pair<ObjectId, ObjectId>;
  using Pointer = std::shared_ptr<const Object>;

  // Null if it is not remembered.
  Pointer Find(const Key& key) ABSL_LOCKS_EXCLUDED(mutex_);
  Pointer Add(const Key& key, Object object) ABSL_LOCKS_EXCLUDED(mutex_);
  void Clear() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void Keep(const Key& key, const Pointer& object) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // When `recent_` is full it replaces `older_`, from which each use brings an object back.
  absl::flat_hash_map<Key, Pointer> recent_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<Key, Pointer> older_ ABSL_GUARDED_BY(mutex_);
  size_t recent_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_FETCH_FETCH_MEMOS_H_
