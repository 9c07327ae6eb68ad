// Stands in for a file lock in a bucket, with empty objects in locks/:
//
//   <session>          written once, before the command looks for conflicting ones
//   <session>.alive    written again and again while it runs
//   <session>.revoked  written by a conflicting command that found both of these too old
//
// Of two commands that start at once, at least one sees the other. Ages come from the bucket's
// clock, and decide only how long a killed command holds up others. Safety rests on order instead:
// a command revokes a lease before it reads anything, and the holder calls Confirm() after it has
// written. So either the former sees that write, or the latter learns that it has lost the lease.
//
// Not thread-safe. The bucket must outlive the lease.
#ifndef REPOTXN_SERVICES_BACKUP_BUCKET_LEASE_H_
#define REPOTXN_SERVICES_BACKUP_BUCKET_LEASE_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "storage/base/worker.h"

namespace repotxn::txn::backup {

inline constexpr absl::Duration kLeaseTime = absl::Minutes(2);

class BucketLease {
 public:
  // kUnavailable if a conflicting command is running; the errors of the bucket.
  static absl::StatusOr<std::unique_ptr<BucketLease>> Take(
      storage::Bucket* bucket, DirectorySession::Purpose purpose, storage::CancellationToken cancel,
      absl::Duration renewal_period = kLeaseTime / 6);
  // Releases it, even after a cancellation, unless the bucket is slow to answer.
  ~BucketLease();

  // kUnavailable if it has been revoked.
  absl::Status Confirm() const;
  // The objects of revoked leases that may be removed.
  absl::StatusOr<std::vector<storage::StorePath>> ListLeftovers() const;

  // By the bucket's clock.
  absl::Time taken_at() const { return taken_at_; }

 private:
  // When each object of a session was written, by the suffix of its name.
  using Objects = std::map<std::string, absl::Time>;

  BucketLease(storage::Bucket* bucket, std::string session, storage::CancellationToken cancel);
  absl::StatusOr<std::map<std::string, Objects>> ListSessions(absl::string_view prefix) const;
  absl::Status ExcludeOthers();
  void Renew();

  storage::Bucket* const bucket_;
  const std::string session_;
  const storage::CancellationToken cancel_;
  absl::Time taken_at_;
  bool may_exist_ = true;
  bool was_renewed_ = false;  // Belongs to the renewer until it has stopped.
  storage::CancellationSource releasing_;
  storage::Worker renewer_;
};

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_SERVICES_BACKUP_BUCKET_LEASE_H_
