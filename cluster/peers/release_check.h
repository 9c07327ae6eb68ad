// Refuses the nodes of releases before 0.8.0, whose answers this node could misread.
//
// Their calls look like those of 0.8.0, so a node without a protocol number is asked for the newest
// format level that it reads. Only a definite answer refuses it. A node that is starting or silent
// passes, and a refusal is never repeated without asking again, so it ends with the upgrade.
//
// Thread-safe. The clock must outlive it.
#ifndef REPOTXN_CLUSTER_PEERS_RELEASE_CHECK_H_
#define REPOTXN_CLUSTER_PEERS_RELEASE_CHECK_H_

#include <map>
#include <set>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "wal/node_name.h"

namespace repotxn::cluster {

// The refusal is kUnavailable, since the node counts as down. Its message names the node.
absl::Status TooOldError(const wal::NodeName& node);
bool IsTooOld(const absl::Status& status);

class ReleaseCheck {
 public:
  // Calls a method of the node in question, without this check. No lock is held meanwhile.
  using Ask = absl::FunctionRef<absl::StatusOr<std::string>(absl::string_view method)>;

  // A node that has passed is asked again after this time, because it may have been downgraded.
  static constexpr absl::Duration kTrustTime = absl::Seconds(1);

  explicit ReleaseCheck(storage::Clock* clock) : clock_(clock) {}

  // For a node that has just answered without a protocol number. OK or TooOldError().
  absl::Status Check(const wal::NodeName& node, Ask ask) ABSL_LOCKS_EXCLUDED(mutex_);
  // The same before a call to or from `node`. It passes unasked unless it was refused last time.
  absl::Status Recheck(const wal::NodeName& node, Ask ask) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  storage::Clock* const clock_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // Both have names without a disk.
  std::set<wal::NodeName> refused_ ABSL_GUARDED_BY(mutex_);
  std::map<wal::NodeName, absl::Duration> trusted_until_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_PEERS_RELEASE_CHECK_H_
