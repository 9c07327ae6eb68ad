// Deletes objects from the bucket. All take the same way: an entry retires them, so that no later
// state names them; the grace period passes; every node confirms that nothing older can; and only
// then they go. A retirement is never undone, so even a former owner's late request deletes nothing
// needed. Each repository that shares an object takes this way, and the last one deletes it.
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
  std::set<std::string> other_prefixes{};  // Those of other generations.
  std::string obstacle{};  // Why inherited objects may not be deleted now, for people.
  // The retired objects that have them, each with its obstacle or else an empty text.
  std::map<std::string, std::string> left{};
};

class Collector {
 public:
  Collector(BucketRecords* records, StoreBucket* bucket, BucketClaim* claim, Uploader* uploader,
            CachePeers* peers)
      : records_(records), bucket_(bucket), claim_(claim), uploader_(uploader), peers_(peers) {}

  // Begins a session, lists the bucket, and retires the objects without a record: those of failed
  // uploads, and replaced derived files.
  absl::Status Sweep(const storage::CancellationToken& cancel, BucketSearch* expunge = nullptr);
  // Removes unfinished uploads, which count as inherited, unless that has succeeded since the last
  // sweep. It needs a permission of its own, whose lack must not hold up the rest.
  absl::Status RemoveUnfinished(const storage::CancellationToken& cancel);
  // Deletes the objects whose grace period has passed, as far as this process may. Fails like
  // BucketClaim::CheckSoleUse(), even if there are none.
  absl::Status DeleteDue(const Attachment& attachment, const storage::CancellationToken& cancel);
  // Fills `search->holds` from the indexes of the packs that are not on this disk. Thread-safe.
  absl::Status ReadIndexes(BucketSearch* search, const storage::CancellationToken& cancel);
  // Adds the results, and reads only the indexes that `search` lacks. If `deletes`, the retired
  // packs that have the objects get no grace period. Inherited ones still need a claim.
  absl::Status Search(BucketSearch* search, bool deletes, const storage::CancellationToken& cancel);

  int64_t deleted_bytes() const { return deleted_bytes_.load(); }
  // What the last DeleteDue() has left for want of a claim.
  int64_t unclaimed_bytes() const { return unclaimed_bytes_.load(); }
  void ResetUnclaimed() { unclaimed_bytes_.store(0); }

 private:
  using Listed = std::vector<std::pair<RepositoryId, storage::BucketObject>>;
  struct Found {
    Row row;
    RepositoryId id;
    std::string object;
    bool is_named = false;  // The repository still has the pack.
  };

  absl::Status RetireUnrecorded(const Attachment& attachment, const Listed& listed);
  // Removes those of the unused retirements whose objects have other holders. Returns the rest.
  absl::StatusOr<std::vector<Row>> LeaveToOthers(const std::vector<Row>& unused);
  // Returns the rows whose objects some node may still need.
  absl::StatusOr<std::vector<Row>> Delete(const Attachment& attachment, std::vector<Row> rows,
                                          const storage::CancellationToken& cancel);
  // Returns those of the uploaded or retired `rows` that only the bucket shows to have the objects.
  absl::StatusOr<std::vector<Found>> FindIn(const std::vector<Row>& rows, BucketSearch* search,
                                            const storage::CancellationToken& cancel);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  BucketClaim* const claim_;
  Uploader* const uploader_;
  CachePeers* const peers_;
  bool may_have_unfinished_ = false;
  std::atomic<int64_t> deleted_bytes_{0}, unclaimed_bytes_{0};
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_COLLECTOR_H_
