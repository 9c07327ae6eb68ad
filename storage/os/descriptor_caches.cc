#include "storage/os/descriptor_caches.h"

#include <algorithm>
#include <mutex>
#include <utility>
#include <vector>

#include "storage/base/check.h"
#include "storage/base/fork_count.h"

namespace repotxn::storage {
namespace {

struct DescriptorCaches {
  std::mutex mutex;
  std::vector<DescriptorCache*> all;
  uint64_t releases = 0;
};

}  // namespace

void AddDescriptorCache(DescriptorCache* cache) {
  auto& caches = PerProcess<DescriptorCaches>();
  const std::lock_guard lock(caches.mutex);
  REPOTXN_DCHECK(std::ranges::count(caches.all, cache) == 0);
  caches.all.push_back(cache);
}

void RemoveDescriptorCache(DescriptorCache* cache) {
  auto& caches = PerProcess<DescriptorCaches>();
  const std::lock_guard lock(caches.mutex);
  std::erase(caches.all, cache);
}

void TrimDescriptorCaches(int64_t entries_max) {
  REPOTXN_DCHECK(entries_max >= 0);
  auto& caches = PerProcess<DescriptorCaches>();
  const std::lock_guard lock(caches.mutex);
  int64_t entries = 0;
  for (const DescriptorCache* cache : caches.all) entries += cache->size();
  for (; entries > entries_max; --entries)
    std::ranges::max(caches.all, {}, &DescriptorCache::size)->CloseOldest(1);
}

bool FreeDescriptorsAfter(int error) {
  if (error != EMFILE && error != ENFILE) return false;
  const int saved = errno;
  auto& caches = PerProcess<DescriptorCaches>();
  const std::lock_guard lock(caches.mutex);
  for (DescriptorCache* cache : caches.all) {
    const int64_t size = cache->size();
    if (size == 0) continue;
    cache->CloseOldest((size + 1) / 2);
    ++caches.releases;
  }
  errno = saved;
  // Other threads that failed at the same moment may have emptied the caches already.
  thread_local uint64_t seen = 0;
  return std::exchange(seen, caches.releases) != caches.releases;
}

}  // namespace repotxn::storage
