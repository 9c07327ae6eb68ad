// Feeds a follower from a watch on the log, so that a new group costs it no request to etcd.
#ifndef REPOTXN_CLUSTER_LOG_SUBSCRIPTION_H_
#define REPOTXN_CLUSTER_LOG_SUBSCRIPTION_H_

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/base/row_watch.h"
#include "services/replica/replica_engine.h"
#include "storage/clock.h"

namespace repotxn::cluster {

// The watch only saves time. The caller alternates FollowFor() with Follow(), which reads
// the log and so fills any gap. Not thread-safe.
class LogSubscription {
 public:
  using Subscribe = std::function<absl::StatusOr<std::unique_ptr<RowWatch>>(const wal::KeyRange&)>;

  // `replica` and `clock` must outlive this object.
  LogSubscription(txn::ReplicaEngine* replica, storage::Clock* clock, Subscribe subscribe)
      : replica_(replica), clock_(clock), subscribe_(std::move(subscribe)) {}

  // Goes on with a watch that began earlier.
  void Adopt(std::unique_ptr<RowWatch> watch) { watch_ = std::move(watch); }

  // The rows from `first` on, and at most to `last`, from somewhere else than etcd.
  using ReadMissed =
      std::function<absl::StatusOr<std::vector<wal::SequencerRow>>(wal::Lsn first, wal::Lsn last)>;
  // Like Replica::Follow(). If etcd has trimmed the next entries, it takes them from the watch, or
  // else from `missed`, which may be empty.
  absl::StatusOr<int> Follow(const ReadMissed& missed);
  // Only the latter. Returns how many entries it has applied.
  int FollowWithoutEtcd(const ReadMissed& missed);

  // Applies entries as they arrive, for `duration` or until Follow() is needed. Returns at
  // once on the owner. Errors: those of Replica::Follow().
  absl::Status FollowFor(absl::Duration duration);

 private:
  // Drops the rows of `ahead_` that the node has, and refills it from the watch without waiting.
  void LookAhead();

  txn::ReplicaEngine* const replica_;
  storage::Clock* const clock_;
  const Subscribe subscribe_;
  std::unique_ptr<RowWatch> watch_;
  // The newest key that the watch has delivered or need not deliver; empty while that is unknown.
  std::string delivered_;
  std::vector<wal::SequencerRow> ahead_;  // From the watch, and behind a gap.
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_LOG_SUBSCRIPTION_H_
