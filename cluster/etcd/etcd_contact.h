// Tracks whether etcd answers a node's lease renewals.
//
// If only etcd's responses are lost, the renewals still arrive and keep the lease of an owner that
// cannot commit. The owner therefore tells its peers that it has lost contact, and one whose own
// contact is steady takes over without waiting for the lease.
//
// Times are monotonic. Thread-safe.
#ifndef REPOTXN_CLUSTER_ETCD_CONTACT_H_
#define REPOTXN_CLUSTER_ETCD_CONTACT_H_

#include <algorithm>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"

namespace repotxn::cluster {

class EtcdContact {
 public:
  void NoteRenewal(absl::Duration began, absl::Duration ended, bool is_answered,
                   absl::Duration lease) ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    lease_ = std::max(lease, kLeaseMin);
    if (!is_answered || !IsRecent(ended)) steady_since_ = ended;
    if (is_answered) answered_at_ = began;
  }

  // Call when no renewals are due any more.
  void Reset() ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    answered_at_ = -absl::InfiniteDuration();
  }

  // True once a lease has passed since the last answered renewal. False before the first.
  bool IsLost(absl::Duration now) const ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    return answered_at_ != -absl::InfiniteDuration() && now - answered_at_ > lease_;
  }

  // True if every renewal of the last lease was answered in time. After an outage of etcd itself
  // this gives the owner a lease to reconnect.
  bool IsSteady(absl::Duration now) const ABSL_LOCKS_EXCLUDED(mutex_) {
    const storage::MutexLock lock(&mutex_);
    return IsRecent(now) && now - steady_since_ >= lease_;
  }

 private:
  // etcd grants no shorter lease with its default election timeout.
  static constexpr absl::Duration kLeaseMin = absl::Seconds(2);

  // Renewals begin every third of a lease.
  bool IsRecent(absl::Duration now) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return now - answered_at_ < lease_ / 2;
  }

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::Duration lease_ ABSL_GUARDED_BY(mutex_) = kLeaseMin;
  absl::Duration answered_at_ ABSL_GUARDED_BY(mutex_) = -absl::InfiniteDuration();
  absl::Duration steady_since_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_ETCD_CONTACT_H_
