// Frees space on this node by removing files that are in the bucket. Before it does, it reads from
// their object: the copy on this disk may be the last one. So nothing is evicted during an outage.
//
// Thread-safe; callers hold no mutex. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_EVICTOR_H_
#define REPOTXN_SERVICES_CACHE_EVICTOR_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "services/cache/cache_meter.h"
#include "services/cache/store_bucket.h"
#include "txn/apply/materializer.h"
#include "txn/retention/checkpointer.h"

namespace repotxn::txn::cache {

// How long a repository is left alone after its eviction has failed.
inline constexpr absl::Duration kFailedEvictionPause = absl::Seconds(5);

class Evictor {
 public:
  struct Hooks {
    // Called while the repository still has its packs.
    std::function<void(const RepositoryId&)> before_eviction;
    // The owner should check the objects of the repository.
    std::function<void(const RepositoryId&)> suspect;
    // Only uploads can make more room.
    std::function<void()> want_uploads;
  };

  Evictor(BucketRecords* records, StoreBucket* bucket, CacheTable* table, CacheMeter* meter,
          Checkpointer* checkpointer, Materializer* materializer, Hooks hooks)
      : records_(records),
        bucket_(bucket),
        table_(table),
        meter_(meter),
        checkpointer_(checkpointer),
        materializer_(materializer),
        hooks_(std::move(hooks)) {}

  // Returns the bytes that it has freed. kAborted: the repository is in use or has just changed.
  absl::StatusOr<int64_t> Evict(const RepositoryId& id, const storage::CancellationToken& cancel);
  // Evicts until `bytes` more would fit, or nothing is left to evict.
  absl::Status MakeRoom(int64_t bytes, const storage::CancellationToken& cancel);
  // Makes room and reserves it; undo that with CacheTable::Unreserve(). It exceeds the cache size
  // if all else is in use or not uploaded. kUnavailable if the disk has no room.
  absl::Status Reserve(int64_t bytes, const storage::CancellationToken& cancel);
  // Without the headroom of the log and the metadata store. A last resort may use most of that.
  int64_t FreeBytes(bool is_last_resort = false);
  bool IsOverfull() { return !Fits(0); }
  // The whole object is read before its files are evicted, whatever the listing says.
  void Doubt(const std::string& object) ABSL_LOCKS_EXCLUDED(mutex_);

  int64_t evicted_bytes() const { return evicted_bytes_.load(); }

 private:
  bool Fits(int64_t bytes);
  // Keeps those bundles in `holdings->uploaded` that are here, and of which the bucket has a copy.
  // Returns why others had to be left out.
  absl::Status KeepConfirmed(const RepositoryId& id, Holdings* holdings,
                             const storage::CancellationToken& cancel);
  absl::StatusOr<int64_t> RemoveFiles(RepositoryState* state, const Holdings& confirmed);
  bool IsDoubted(const std::string& object) ABSL_LOCKS_EXCLUDED(mutex_);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  CacheTable* const table_;
  CacheMeter* const meter_;
  Checkpointer* const checkpointer_;
  Materializer* const materializer_;
  const Hooks hooks_;
  std::atomic<int64_t> evicted_bytes_{0};
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::set<std::string> doubted_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_EVICTOR_H_
