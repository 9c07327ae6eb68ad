// Brings the evicted files of one repository back to this node: as links to a fork's, from the
// bucket, or from another node if the bucket's copy is bad or detached. Thread-safe; callers hold
// no mutex. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_DOWNLOADER_H_
#define REPOTXN_SERVICES_CACHE_DOWNLOADER_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/cache/cache_peers.h"
#include "services/cache/evictor.h"
#include "services/cache/turns.h"

namespace repotxn::txn::cache {

struct DownloadProgress {
  std::atomic<int64_t> done{0}, total{0};  // Bytes.
};

class Downloader {
 public:
  Downloader(BucketRecords* records, StoreBucket* bucket, CacheTable* table, CacheMeter* meter,
             Evictor* evictor, CachePeers* peers)
      : records_(records),
        bucket_(bucket),
        table_(table),
        meter_(meter),
        evictor_(evictor),
        peers_(peers) {}

  // The caller holds the repository in the table. kDataLoss if no copy of a pack is intact.
  absl::Status Download(const RepositoryId& id, DownloadProgress* progress,
                        const storage::CancellationToken& cancel);
  // As the methods of PackGate. The result of Stream() must not outlive this object.
  std::vector<std::string> Restore(const RepositoryId& id, const std::vector<FileDamage>& damage,
                                   const storage::CancellationToken& cancel);
  absl::StatusOr<std::unique_ptr<storage::ReadableFile>> Stream(
      const storage::StorePath& path, const storage::CancellationToken& cancel);

  int64_t downloaded_bytes() const { return downloaded_bytes_.load(); }

 private:
  // kLink is a use that takes no space, and fails unless a twin has the files on this disk.
  enum class Purpose : uint8_t { kLink, kUse, kRepair };

  // `copies` have the same files.
  absl::Status Bring(RepositoryState* state, const std::vector<Bundle>& copies, Purpose purpose,
                     std::atomic<int64_t>* done, const storage::CancellationToken& cancel);
  // Links the files of a twin into `directory`, if one has them intact on this disk.
  bool LinkAnyTwin(const RepositoryId& id, const Bundle& bundle,
                   const storage::StorePath& directory);
  absl::Status Install(RepositoryState* state, const Bundle& bundle, Purpose purpose,
                       const storage::StorePath& directory);
  absl::Status WriteAnyCopy(const RepositoryId& id, const std::vector<Bundle>& copies,
                            const storage::StorePath& directory, std::atomic<int64_t>* done,
                            const storage::CancellationToken& cancel);
  // Tries the other nodes. Fails with `loss` if all of them answer that they lack the files.
  absl::Status WriteFromPeers(const RepositoryId& id, const Bundle& bundle, absl::Status loss,
                              const storage::StorePath& directory, std::atomic<int64_t>* done,
                              const storage::CancellationToken& cancel);
  // Returns `loss` unless the repository can do without the bundle.
  absl::Status DoWithout(RepositoryState* state, const std::string& stem, const absl::Status& loss);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  CacheTable* const table_;
  CacheMeter* const meter_;
  Evictor* const evictor_;
  CachePeers* const peers_;
  Turns objects_;  // Forks that want an object at the same time download it once.
  // A later sync of the same files would prove nothing, so every fork then downloads its own.
  std::atomic<bool> has_failed_link_sync_{false};
  std::atomic<int64_t> downloaded_bytes_{0};
  std::atomic<uint64_t> directories_{0};
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_DOWNLOADER_H_
