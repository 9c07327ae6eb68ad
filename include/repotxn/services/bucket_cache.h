// Packs in a bucket, with each node's disk as their cache. StoreOptions::bucket turns it on.
//
// The owner of the log uploads a pack once it has settled, reads it back, and logs that it is in
// the bucket. No commit waits for that. Above its cache size a node evicts the uploaded packs of
// its least recently used repositories. Refs, files and keys stay.
//
// Any call of the store that needs evicted packs downloads them first, with those of the pools. It
// can then fail with kUnavailable if the bucket or the disk cannot serve it now, and with kDataLoss
// if no copy is intact. Transactions, stagings and snapshot directories keep the packs that they
// use.
#ifndef REPOTXN_SERVICES_BUCKET_CACHE_H_
#define REPOTXN_SERVICES_BUCKET_CACHE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "../storage/progress.h"
#include "../storage/wait_limit.h"
#include "../txn/bucket_options.h"
#include "../txn/repository_path.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace repotxn::txn {

// Levels are those of this node, and may lag by a round. Counters begin when the store opens.
struct CacheStatus {
  enum class State : uint8_t { kNone, kAttaching, kAttached, kDetaching, kDetached };

  State state = State::kNone;
  std::string url{};
  std::string prefix{};  // Of this store's objects, below `url`.
  // Why downloads, uploads, evictions or deletions do not work now, for people.
  std::vector<std::string> problems{};
  bool is_reachable = true;
  bool is_measured = false;  // False while the levels still leave out some repositories.
  int64_t cache_bytes_max = 0;
  int64_t cached_bytes = 0;
  int64_t cached_repositories = 0;  // That have any pack here.
  int64_t backlog_bytes = 0;        // That are not uploaded yet.
  int64_t waiting = 0;              // Callers that wait for a download.
  int64_t hits = 0, misses = 0;     // Of BucketCache::Hold(), which each fetch and push calls.
  int64_t uploaded_bytes = 0, downloaded_bytes = 0, evicted_bytes = 0, deleted_bytes = 0;
  int64_t bucket_calls = 0;   // A large transfer is one call, and many requests.
  int64_t bucket_errors = 0;  // Reads that failed in spite of their retries.
  bool is_claimed = false;    // Whether this process may delete what others have uploaded.
  // On the owner: objects past their grace period that wait for BucketCache::Claim().
  int64_t unclaimed_bytes = 0;
};

// Such as "attached".
absl::string_view CacheStateName(CacheStatus::State state);

struct CacheControl {
  storage::CancellationToken cancellation{};
  storage::ProgressCallback progress{};
};

// See Store::cache(). Thread-safe.
//
// Errors of the calls from Upload() on: kFailedPrecondition no bucket is attached; kUnavailable the
// store is closing, or the call is the owner's and this node does not own the log; kCancelled;
// those of storage::Bucket. Each is durable when it returns OK, and safe to repeat after an error.
class BucketCache {
 public:
  virtual ~BucketCache() = default;

  // Sends no request.
  virtual CacheStatus Status() = 0;
  // False for a store that neither has nor wants a bucket. Takes no lock.
  virtual bool is_in_use() const = 0;
  // Whether the repository and its pools need no download now. kNotFound.
  virtual absl::StatusOr<bool> IsCached(const RepositoryPath& path) = 0;
  // Downloads what the repository and its pools lack, and keeps it until the result is destroyed,
  // which may be after the store. It may be null. Progress is reported once bytes arrive. Others
  // who ask share the download, and it goes on if this call gives up. Errors: kNotFound;
  // kUnavailable; kDataLoss; kDeadlineExceeded; kCancelled.
  virtual absl::StatusOr<std::shared_ptr<const void>> Hold(const RepositoryPath& path,
                                                           absl::Time deadline,
                                                           const CacheControl& control) = 0;

  // On the owner: uploads all that was committed before the call, settled or not. Returns the
  // bytes.
  virtual absl::StatusOr<int64_t> Upload(const CacheControl& control) = 0;
  // Evicts the uploaded packs of a repository from this node, and those of its pools that are not
  // in use. Returns the bytes. kAborted: the repository is in use. kNotFound.
  virtual absl::StatusOr<int64_t> Evict(const RepositoryPath& path) = 0;
  // Does one round of the background's work: uploads, evictions and deletions that are due.
  virtual absl::Status RunRound() = 0;

  // On the owner: attaches the bucket of the options now, even if it was detached.
  virtual absl::Status Attach() = 0;
  // On the owner: declares that no other copy of this store needs the bucket. Until then it deletes
  // by itself only what it has uploaded since it was opened, and nothing if it was copied or moved.
  // The claim ends when the store closes, but the open nodes of a cluster pass it on to each other.
  // If the declaration is wrong, the other copy loses data.
  virtual absl::Status Claim() = 0;
  // On the owner: brings all packs back to every node, and stops using the bucket. Its objects
  // stay. They are needed until a call has succeeded. kUnavailable also if a node is down or lacks
  // space.
  virtual absl::Status Detach(const CacheControl& control) = 0;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_BUCKET_CACHE_H_
