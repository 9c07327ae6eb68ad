// The files that all stores of the process keep open only to save opening them again. They share
// one budget, and give way when the process runs out of descriptors. Thread-safe.
#ifndef REPOTXN_STORAGE_OS_DESCRIPTOR_CACHES_H_
#define REPOTXN_STORAGE_OS_DESCRIPTOR_CACHES_H_

#include <cerrno>
#include <cstdint>

namespace repotxn::storage {

// Its functions are called on any thread and under any mutex. So they take no storage::Mutex, and
// a cache opens no file and calls nothing in this header while it is locked.
class DescriptorCache {
 public:
  virtual int64_t size() const = 0;
  // Closes the `count` entries that were used longest ago, or as many as it has.
  virtual void CloseOldest(int64_t count) = 0;

 protected:
  ~DescriptorCache() = default;
};

void AddDescriptorCache(DescriptorCache* cache);
// Waits for the calls to it that are under way.
void RemoveDescriptorCache(DescriptorCache* cache);

// Closes entries of the largest caches until all of them have at most `entries_max` together.
void TrimDescriptorCaches(int64_t entries_max);

// If `error` is EMFILE or ENFILE, closes half of each cache. Returns whether a new attempt is worth
// it, and leaves errno alone.
bool FreeDescriptorsAfter(int error);

// Makes a system call that creates descriptors and is negative after a failure.
template <typename Call>
int OpenDescriptors(const Call& call) {
  while (true) {
    const auto result = static_cast<int>(call());
    if (result >= 0 || !FreeDescriptorsAfter(errno)) return result;
  }
}

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_OS_DESCRIPTOR_CACHES_H_
