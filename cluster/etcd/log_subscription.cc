#include "cluster/etcd/log_subscription.h"

#include <algorithm>

#include "storage/status_macros.h"

namespace repotxn::cluster {

absl::Status LogSubscription::FollowFor(absl::Duration duration) {
  const wal::SequencedReplicator& log = *replica_->log();
  if (log.is_owner()) {
    watch_.reset();
    return absl::OkStatus();
  }
  if (watch_ == nullptr) {
    auto watch = subscribe_({log.keys().log(wal::Lsn::Zero()), log.keys().log(wal::Lsn::Max()), 0});
    if (watch.ok()) {
      watch_ = *std::move(watch);
      delivered_.clear();
    } else {
      replica_->AwaitNews(duration);
    }
    // Entries from before the watch began have to be read.
    return absl::OkStatus();
  }
  const std::string newest_read = log.keys().log(log.head().position.lsn);
  if (delivered_.empty()) delivered_ = newest_read;
  const absl::Duration until = clock_->Monotonic() + duration;
  for (absl::Duration left = duration; left > absl::ZeroDuration();
       left = until - clock_->Monotonic()) {
    const auto rows = watch_->Next(left);
    if (!rows.ok()) {
      watch_.reset();
      return absl::OkStatus();
    }
    if (rows->empty()) break;
    delivered_ = std::max(delivered_, rows->back().key);
    REPOTXN_ASSIGN_OR_RETURN(const bool has_all, replica_->FollowRows(*rows));
    if (!has_all) return absl::OkStatus();
  }
  // A whole round behind the reads: its member hangs or is cut off.
  if (delivered_ < newest_read) watch_.reset();
  return absl::OkStatus();
}

}  // namespace repotxn::cluster
