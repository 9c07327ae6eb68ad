// The owner's work on the bucket: uploads, deletions, checks and repairs. One piece of work that
// changes it runs at a time, so that no sweep or expunge meets an upload of this node.
//
// Thread-safe; callers hold no mutex. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_BUCKET_KEEPER_H_
#define REPOTXN_SERVICES_CACHE_BUCKET_KEEPER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/cache/collector.h"
#include "services/cache/evictor.h"

namespace repotxn::txn::cache {

class BucketKeeper {
 public:
  // `before_upload` is called for each repository that has something to upload.
  BucketKeeper(BucketRecords* records, StoreBucket* bucket, CacheTable* table, CacheMeter* meter,
               Evictor* evictor, CachePeers* peers, const BucketClaim::Origin& origin,
               std::function<void(const RepositoryId&)> before_upload)
      : records_(records),
        bucket_(bucket),
        table_(table),
        meter_(meter),
        evictor_(evictor),
        peers_(peers),
        before_upload_(std::move(before_upload)),
        claim_(records, bucket, origin),
        uploader_(records, bucket, meter, peers),
        collector_(records, bucket, &claim_, &uploader_, peers) {}

  // Does what is due, and nothing unless this node owns the log. The background `is_paced`: it
  // looks for deletions less often, and leaves a repository alone for a while after a failure.
  absl::Status RunRound(bool is_paced, const storage::CancellationToken& cancel);
  // The next round also uploads what has not settled.
  void Hurry() { is_hurried_.store(true); }
  // The next round checks and repairs the repository's objects.
  void Suspect(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Gets what a round could not repair, which may be nothing. Suspects wait until it is set.
  using LossSink = std::function<void(const RepositoryId&, std::vector<FileDamage>)>;
  void SetLossSink(LossSink sink) ABSL_LOCKS_EXCLUDED(mutex_);

  // See BucketClaim::Grant().
  void Grant() { claim_.Grant(); }
  // Passes that on, so that it outlasts this node.
  void ShareGrant(const storage::CancellationToken& cancel) {
    if (claim_.is_granted()) peers_->GrantToMembers(cancel);
  }

  // As the methods of BucketCache, PackGate and Collector.
  absl::StatusOr<int64_t> Upload(const CacheControl& control);
  absl::Status Ensure(BucketClaim::Want want, const storage::CancellationToken& cancel);
  absl::Status Detach(const CacheControl& control);
  absl::StatusOr<PackGate::Checked> CheckCopies(const RepositoryId& id, PackGate::Check check,
                                                const PackGate::Pacer& pacer,
                                                const storage::CancellationToken& cancel);
  absl::Status Search(BucketSearch* search, bool deletes, const storage::CancellationToken& cancel);

  bool are_uploads_working() const ABSL_LOCKS_EXCLUDED(mutex_);
  void AddTo(CacheStatus* status) const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Failure {
    std::string text;
    absl::Duration retry_at, pause;
  };

  absl::Status InTurn(const storage::CancellationToken& cancel,
                      absl::FunctionRef<absl::Status()> work) {
    return turn_.Run({"bucket"}, cancel, work);
  }
  // These two need the turn.
  absl::Status UploadDue(bool waits_to_settle, bool is_paced, const CacheControl& control);
  absl::Status Collect(const storage::CancellationToken& cancel);
  // Checks the packs of Holdings::IsStranded(), which cannot be repaired or given up.
  absl::StatusOr<std::vector<FileDamage>> CheckStranded(const RepositoryId& id,
                                                        const Holdings& holdings,
                                                        const storage::CancellationToken& cancel);
  // As Uploader::Replace(), for an object that has failed a check with `fault`.
  absl::Status Replace(const RepositoryId& id, const Bundle& bad, const absl::Status& fault,
                       const storage::CancellationToken& cancel);
  // Repairs an object that has failed a check. Returns the finding, or nothing if there is none
  // now.
  absl::StatusOr<std::optional<FileDamage>> Mend(const RepositoryId& id, const Bundle& bad,
                                                 const absl::Status& fault, PackGate::Check check,
                                                 const storage::CancellationToken& cancel);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  CacheTable* const table_;
  CacheMeter* const meter_;
  Evictor* const evictor_;
  CachePeers* const peers_;
  const std::function<void(const RepositoryId&)> before_upload_;
  std::atomic<bool> is_hurried_{false};
  Turns turn_;
  // The turn guards these.
  BucketClaim claim_;
  Uploader uploader_;
  Collector collector_;
  absl::Duration collect_at_, replace_refused_at_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::set<RepositoryId> suspects_ ABSL_GUARDED_BY(mutex_);
  std::map<RepositoryId, Failure> failed_uploads_ ABSL_GUARDED_BY(mutex_);
  LossSink note_loss_ ABSL_GUARDED_BY(mutex_);
  absl::Status upload_failure_ ABSL_GUARDED_BY(mutex_), deletion_failure_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_BUCKET_KEEPER_H_
