// Keeps upload-pack responses in temporary files, and lets identical requests share one that is
// still being produced. Private to protocol/.
//
// A response has no producer thread. Whichever reader is at its end takes the next piece from the
// source and appends it for the others, so no reader depends on the speed or survival of another.
// When the last reader leaves an unfinished response, it is discarded and its source destroyed.
//
// Only one reader, the leader, gets bytes of an unfinished response. The others wait for its end,
// because they can still turn to a source of their own while they have sent nothing. They do so if
// the response is too large, if a write fails, or if they have waited too long. So no reader ever
// waits for a slower one.
//
// The files have no names, so nothing survives the process.
//
// Thread-safe. Readers must be destroyed before the cache.
#ifndef REPOTXN_PROTOCOL_PACK_CACHE_H_
#define REPOTXN_PROTOCOL_PACK_CACHE_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "protocol/fetch/fetch_output.h"
#include "protocol/result.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"
#include "storage/clock.h"

namespace repotxn::protocol {

class PackCache {
 public:
  struct Limits {
    // Of all files, including those that are only still being read. One may use half.
    int64_t bytes_max = 0;
    absl::Duration age_max = absl::InfiniteDuration();
    size_t entries_max = 1024;
    // The disk must have this much free, plus four times the size of the cache. Otherwise the
    // cache shrinks within a second.
    int64_t free_bytes_min = 256 << 20;
    // How long a reader waits for the end of an unfinished response. Its client hears nothing
    // meanwhile, and proxies close silent connections.
    absl::Duration silence_max = absl::Seconds(20);
    // Once all caches have this many files, a response can only replace another.
    size_t files_of_process_max = SIZE_MAX;
  };
  struct Key {
    std::string repository;
    // Adding a response drops those of the repository's other versions.
    std::string version;
    std::string request;

    bool operator==(const Key&) const = default;
    template <typename H>
    friend H AbslHashValue(H state, const Key& key) {
      return H::combine(std::move(state), key.repository, key.version, key.request);
    }
  };

  // `clock` must outlive the cache.
  PackCache(storage::Clock* clock, const Limits& limits) : clock_(clock), limits_(limits) {}
  ~PackCache() { Close(); }

  // A reader of the finished or growing response, or null. It fails with kDataLoss if the file
  // cannot be read, and the response is then dropped. Its first Read() fails with kAborted if the
  // caller has to produce the response itself.
  std::unique_ptr<FetchOutput> Find(const Key& key) ABSL_LOCKS_EXCLUDED(mutex_);
  // Returns a reader of `source` whose response is stored on the file system of `directory`. If
  // another has been added meanwhile it reads that one, and if nothing can be stored it is
  // `source`.
  std::unique_ptr<FetchOutput> Add(const Key& key, const std::string& directory,
                                   std::unique_ptr<FetchOutput> source) ABSL_LOCKS_EXCLUDED(mutex_);
  // Drops all responses. Those that are being read last until their readers leave.
  void Clear() ABSL_LOCKS_EXCLUDED(mutex_);
  // The same, and stores no more.
  void Close() ABSL_LOCKS_EXCLUDED(mutex_);

  void AddTo(FetchMetrics* metrics) const;

 private:
  struct Response;
  class Reader;
  struct Slot {
    std::shared_ptr<Response> response;  // null if it is known to be too large
    absl::Duration expires_at;
    uint64_t last_use = 0;
  };
  // Closing a large file is slow, so responses are destroyed outside the mutex.
  using Dropped = std::vector<std::shared_ptr<Response>>;

  std::unique_ptr<FetchOutput> Join(Slot& slot, bool is_hit,
                                    std::unique_ptr<FetchOutput> fallback = nullptr)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  template <typename Predicate>
  void DropIf(Predicate predicate, Dropped* dropped) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Drops the least recently used response that has no reader. False if there is none.
  bool Evict(Dropped* dropped, bool frees_file = false) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Gives `response` no new readers. The caller holds a reference to it.
  void Withdraw(const Response& response, bool is_too_large) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  int64_t FreeBytesNeeded() const { return limits_.free_bytes_min + 4 * bytes_.load(); }
  // Evicts until `bytes` more fit within the limits, and charges them to `response`.
  bool Reserve(Response& response, int64_t bytes) ABSL_LOCKS_EXCLUDED(mutex_);
  // Runs until Close(): drops expired responses, and others while the disk is short of space.
  void Sweep() ABSL_LOCKS_EXCLUDED(mutex_);

  storage::Clock* const clock_;
  const Limits limits_;
  std::atomic<int64_t> bytes_{0};
  std::atomic<int64_t> hits_{0};
  std::atomic<int64_t> misses_{0};
  std::atomic<int64_t> hit_bytes_{0};

  // Also guards the state of every response. Never held during I/O.
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_map<Key, Slot> slots_ ABSL_GUARDED_BY(mutex_);
  uint64_t uses_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_closed_ ABSL_GUARDED_BY(mutex_) = false;
  // Outdated responses, which the sweeper destroys so that no request waits for that.
  Dropped retired_ ABSL_GUARDED_BY(mutex_);
  storage::Worker sweeper_;
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_PACK_CACHE_H_
