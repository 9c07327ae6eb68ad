// Reads objects through the store's cache, for whoever wants their content and does not ask whether
// their files are sound. The cache is asked only about a place in a pack that the lookup has shown.
//
// The next object is looked for in the same pack first, without asking whether the repository still
// has that pack. So a reader must last no longer than one call or one request.
//
// Errors: those of ObjectLookup. Private to the library. Not thread-safe.
#ifndef REPOTXN_OBJECTS_READ_CACHED_READER_H_
#define REPOTXN_OBJECTS_READ_CACHED_READER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "absl/status/statusor.h"
#include "objects/read/object_lookup.h"

namespace repotxn::objects {

class CachedReader {
 public:
  explicit CachedReader(std::shared_ptr<ObjectLookup> lookup,
                        std::shared_ptr<const Pack> first = nullptr)
      : lookup_(std::move(lookup)), cache_(lookup_->shared_cache()), pack_(std::move(first)) {}

  // The pack in which it looks first. A caller that may still read that pack can give it to its
  // next reader.
  const std::shared_ptr<const Pack>& pack() const { return pack_; }

  ObjectLookup& lookup() const { return *lookup_; }

  absl::StatusOr<ObjectInfo> Info(const ObjectId& oid);
  absl::StatusOr<ObjectContent> Read(const ObjectId& oid, int64_t bytes_max);
  // The object without a copy, if the repository has it and it is in the cache.
  std::optional<CachedObject> Peek(const ObjectId& oid);

 private:
  // Makes `oid` the current object. False if it is not packed, or only a full lookup can tell.
  bool Seek(const ObjectId& oid);

  const std::shared_ptr<ObjectLookup> lookup_;
  ObjectCache* const cache_;  // Null if the lookup is not on a repository of a store.
  // The current object. A caller often asks for its type first, and then for its content.
  ObjectId oid_;
  std::shared_ptr<const Pack> pack_;
  int64_t offset_ = 0;
  std::optional<CachedObject> kept_;
};

}  // namespace repotxn::objects

#endif  // REPOTXN_OBJECTS_READ_CACHED_READER_H_
