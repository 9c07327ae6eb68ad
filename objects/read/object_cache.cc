#include "objects/read/object_cache.h"

#include <atomic>
#include <iterator>

#include "storage/base/check.h"

namespace repotxn::objects {
namespace {

int64_t CachedBytesOf(const CachedObject& object) {
  // The list node, the slot in the map and the headers of the allocations.
  size_t bytes = 400;
  if (object.content != nullptr) bytes += object.content->capacity();
  if (object.stream != nullptr) bytes += object.stream->capacity();
  return static_cast<int64_t>(bytes);
}

}  // namespace

uint64_t ObjectCache::NewScope() {
  static std::atomic<uint64_t> count{0};
  return count.fetch_add(1, std::memory_order_relaxed);
}

std::optional<CachedObject> ObjectCache::Find(const Key& key) {
  const storage::MutexLock lock(&mutex_);
  const auto place = places_.find(key);
  if (place == places_.end()) return std::nullopt;
  objects_.splice(objects_.begin(), objects_, place->second);
  return place->second->second;
}

void ObjectCache::Keep(const Key& key, CachedObject object) {
  const int64_t bytes = CachedBytesOf(object);
  if (bytes > bytes_max_ / 16) return;
  UseOrder freed;
  const storage::MutexLock lock(&mutex_);
  if (const auto place = places_.find(key); place != places_.end()) TakeOut(place->second, &freed);
  while (bytes_ + bytes > bytes_max_) TakeOut(std::prev(objects_.end()), &freed);
  places_[key] = objects_.emplace(objects_.begin(), key, std::move(object));
  bytes_ += bytes;
}

void ObjectCache::TakeOut(UseOrder::iterator kept, UseOrder* out) {
  bytes_ -= CachedBytesOf(kept->second);
  places_.erase(kept->first);
  out->splice(out->begin(), objects_, kept);
  REPOTXN_DCHECK(places_.size() == objects_.size() && (bytes_ == 0) == objects_.empty());
}

}  // namespace repotxn::objects
