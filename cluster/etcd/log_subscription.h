// Feeds a follower from a watch on the log, so that a new group costs it no request to etcd.
#ifndef REPOTXN_CLUSTER_LOG_SUBSCRIPTION_H_
#define REPOTXN_CLUSTER_LOG_SUBSCRIPTION_H_

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cluster/base/row_watch.h"
#include "services/replica.h"
#include "storage/clock.h"

namespace repotxn::cluster {

// The watch only saves time. The caller alternates FollowFor() with Replica::Follow(), which reads
// the log and so fills any gap. Not thread-safe.
class LogSubscription {
 public:
  using Subscribe = std::function<absl::StatusOr<std::unique_ptr<RowWatch>>(const wal::KeyRange&)>;

  // `replica` and `clock` must outlive this object.
  LogSubscription(txn::Replica* replica, storage::Clock* clock, Subscribe subscribe)
      : replica_(replica), clock_(clock), subscribe_(std::move(subscribe)) {}

  // Applies entries as they arrive, for `duration` or until Replica::Follow() is needed. Returns at
  // once on the owner. Errors: those of Replica::Follow().
  absl::Status FollowFor(absl::Duration duration);

 private:
  txn::Replica* const replica_;
  storage::Clock* const clock_;
  const Subscribe subscribe_;
  std::unique_ptr<RowWatch> watch_;
  // The newest key that the watch has delivered or need not deliver; empty while that is unknown.
  std::string delivered_;
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_LOG_SUBSCRIPTION_H_
