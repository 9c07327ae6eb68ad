// Deletes objects from the bucket. All take the same way: an entry retires them, so that no later
// state names them; the grace period passes; every node confirms that nothing older can; and only
// then they go. A retirement is never undone, so even a former owner's late request deletes nothing
// needed.
//
// Thread-compatible. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_COLLECTOR_H_
#define REPOTXN_SERVICES_CACHE_COLLECTOR_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/cache/bucket_claim.h"
#include "services/cache/uploader.h"
#include "storage/object_id.h"

namespace repotxn::txn::cache {

// What an expunge knows about the bucket. It is kept between its rounds.
struct BucketSearch {
  std::vector<ObjectId> objects;  // Sorted.
  bool has_swept = false;
  std::map<std::string, bool> holds{};  // By object of the bucket.
  // The results of the last round.
  std::set<RepositoryId> repositories{};   // Whose evicted packs have the objects.
  std::vector<std::string> left{};         // Retired objects that have them.
  std::set<std::string> other_prefixes{};  // Those of other generations.
  std::string obstacle{};                  // Why nothing may be deleted now, for people.
};

class Collector {
 public:
  Collector(BucketRecords* records, StoreBucket* bucket, BucketClaim* claim, Uploader* uploader,
            CachePeers* peers)
      : records_(records), bucket_(bucket), claim_(claim), uploader_(uploader), peers_(peers) {}

  // Begins a session, lists the bucket, and retires the objects without a record: those of failed
  // uploads, and replaced derived files. Unfinished uploads count as inherited, and are removed if
  // those may be, or for an `expunge`.
  absl::Status Sweep(const storage::CancellationToken& cancel, BucketSearch* expunge = nullptr);
  // Deletes the objects whose grace period has passed, as far as this process may. Fails like
  // BucketClaim::CheckSoleUse(), even if there are none.
  absl::Status DeleteDue(const Attachment& attachment, const storage::CancellationToken& cancel);
  // Reads the indexes of the packs that are not on this disk. If `deletes`, the retired ones that
  // have the objects get no grace period.
  absl::Status Search(BucketSearch* search, bool deletes, const storage::CancellationToken& cancel);

  int64_t deleted_bytes() const { return deleted_bytes_.load(); }
  // What the last DeleteDue() has left for want of a claim.
  int64_t unclaimed_bytes() const { return unclaimed_bytes_.load(); }
  void ResetUnclaimed() { unclaimed_bytes_.store(0); }

 private:
  using Listed = std::vector<std::pair<RepositoryId, storage::BucketObject>>;

  absl::Status RetireUnrecorded(const Attachment& attachment, const Listed& listed);
  // Returns the rows whose objects some node may still need.
  absl::StatusOr<std::vector<Row>> Delete(const Attachment& attachment, std::vector<Row> rows,
                                          const storage::CancellationToken& cancel);
  // Searches the first `bytes` of an object.
  absl::StatusOr<bool> Holds(BucketSearch* search, const std::string& object, int64_t bytes,
                             const storage::CancellationToken& cancel);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  BucketClaim* const claim_;
  Uploader* const uploader_;
  CachePeers* const peers_;
  std::atomic<int64_t> deleted_bytes_{0}, unclaimed_bytes_{0};
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_COLLECTOR_H_
