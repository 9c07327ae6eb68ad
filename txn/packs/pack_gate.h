// What the kernel and the services below services/cache/ need of the cache. It exists only in a
// store that uses a bucket. Thread-safe.
//
// Readers pass it by taking a hold (txn/state/file_hold.h). One in this process that does not gets
// an error for an evicted file, and never finds it absent (txn/packs/evictable_file_system.h).
#ifndef REPOTXN_TXN_PACKS_PACK_GATE_H_
#define REPOTXN_TXN_PACKS_PACK_GATE_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "storage/file_system.h"
#include "storage/id128.h"
#include "storage/progress.h"
#include "storage/wait_limit.h"
#include "txn/bucket_options.h"
#include "txn/scrub.h"

namespace repotxn::txn {

enum class PackUse : uint8_t {
  kClient,    // Downloads what is evicted, and makes the repository the most recently used.
  kUpkeep,    // Downloads, but does not make it stay any longer.
  kIfCached,  // Fails instead of downloading.
};

struct PackRequest {
  PackUse use = PackUse::kClient;
  storage::WaitLimit limit{};
  storage::ProgressCallback progress{};  // Not called before bytes have arrived.
};

// Nothing of its repositories is evicted while it exists. It may outlive the store.
using PackHold = std::shared_ptr<const void>;

// The result satisfies IsEvicted(), unless it is OK.
absl::Status MarkEvicted(absl::Status status);

class PackGate {
 public:
  using Pacer = std::function<absl::Status(int64_t bytes)>;
  enum class Check : uint8_t {
    kSizes,    // Lists the bucket.
    kContent,  // Reads the objects, on the owner of the log.
    kRepair,   // Also uploads the bad ones again from any disk that has them.
    kAccept,   // Repairs, and makes the files that are lost count as missing.
  };
  struct Checked {
    std::vector<FileDamage> damage;
    int64_t repaired = 0;
  };

  virtual ~PackGate() = default;

  // The caller must hold no mutex. Errors, which satisfy IsEvicted(): kUnavailable the bucket or
  // the disk cannot serve it now; kDataLoss no copy is intact; those of the limit.
  virtual absl::StatusOr<PackHold> Hold(absl::Span<const RepositoryId> ids,
                                        const PackRequest& request) = 0;
  // Reads a file from the disk or else from the bucket, unchecked and without caching it.
  virtual absl::StatusOr<std::unique_ptr<storage::ReadableFile>> Stream(
      const storage::StorePath& path) = 0;
  // Checks the bucket's copies of a repository's files. An outage is an error, and no damage.
  virtual absl::StatusOr<Checked> CheckCopies(const RepositoryId& id, Check check,
                                              const Pacer& pacer) = 0;
  // Replaces damaged files of this node with the bucket's, and returns those that it could.
  // Even without `damage`, it makes the next hold look for files that were lost beside a marker.
  virtual std::vector<std::string> Restore(const RepositoryId& id,
                                           const std::vector<FileDamage>& damage) = 0;
  // Makes a directory complete and free of markers, so that it can leave the store.
  virtual absl::StatusOr<PackHold> HoldForRelease(const RepositoryId& id) = 0;
  // Whether a bulk load should pause, because the cache is overfull and uploads are making room.
  virtual bool IsMakingRoom() = 0;
  // Tries to evict until so many bytes are free. The caller must hold no mutex.
  virtual void EvictFor(int64_t /*free_bytes*/, const storage::CancellationToken& /*cancel*/) {}
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_PACK_GATE_H_
