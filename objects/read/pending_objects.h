// New objects that wait in memory to be packed. Private to the library. Thread-compatible.
#ifndef REPOTXN_OBJECTS_PENDING_OBJECTS_H_
#define REPOTXN_OBJECTS_PENDING_OBJECTS_H_

#include <cstdint>
#include <map>

#include "absl/status/statusor.h"
#include "objects/format/indexed_pack.h"
#include "objects/object_type.h"
#include "storage/object_id.h"

namespace repotxn::objects {

class PendingObjects {
 public:
  // What an object counts beside its content.
  static constexpr int64_t kMapNodeBytes = 128;

  // Both ignore an object that is here already.
  void Add(const ObjectId& oid, ObjectContent&& object);
  void Merge(PendingObjects&& other);

  // Null if absent. Later additions leave the pointer valid.
  const ObjectContent* Find(const ObjectId& oid) const;
  const std::map<ObjectId, ObjectContent>& all() const { return objects_; }
  bool empty() const { return objects_.empty(); }
  int64_t memory_bytes() const { return memory_bytes_; }

  // A pack of all objects, without deltas. Errors: kResourceExhausted.
  absl::StatusOr<IndexedPack> ToPack(ObjectFormat format) const;

 private:
  std::map<ObjectId, ObjectContent> objects_;
  int64_t memory_bytes_ = 0;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_PENDING_OBJECTS_H_
