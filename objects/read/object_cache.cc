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
  if (object.entries != nullptr) bytes += 64 + object.entries->capacity() * sizeof(uint32_t);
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
  UseOrder& objects = shares_[key.second.index()].objects;
  objects.splice(objects.begin(), objects, place->second);
  return place->second->second;
}

void ObjectCache::Keep(const Key& key, CachedObject object) {
  const int64_t bytes = CachedBytesOf(object);
  if (!MayKeep(static_cast<size_t>(bytes))) return;
  UseOrder freed;
  const storage::MutexLock lock(&mutex_);
  if (const auto place = places_.find(key); place != places_.end()) TakeOut(place->second, &freed);
  Share& own = shares_[key.second.index()];
  places_[key] = own.objects.emplace(own.objects.begin(), key, std::move(object));
  own.bytes += bytes;
  while (shares_[0].bytes + shares_[1].bytes > bytes_max_) {
    Share& larger = shares_[shares_[0].bytes > shares_[1].bytes ? 0 : 1];
    TakeOut(std::prev(larger.objects.end()), &freed);
  }
}

void ObjectCache::TakeOut(UseOrder::iterator kept, UseOrder* out) {
  Share& share = shares_[kept->first.second.index()];
  share.bytes -= CachedBytesOf(kept->second);
  places_.erase(kept->first);
  out->splice(out->begin(), share.objects, kept);
  REPOTXN_DCHECK(places_.size() == shares_[0].objects.size() + shares_[1].objects.size());
  REPOTXN_DCHECK((share.bytes == 0) == share.objects.empty());
}

}  // namespace repotxn::objects
