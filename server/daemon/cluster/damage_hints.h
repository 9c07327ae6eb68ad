// Tells which repositories another node should serve while this one checks or repairs its copy.
//
// Git sends packed objects unchecked, so the first sign of damage is often a client that hangs up.
// Thread-safe.
#ifndef REPOTXN_DAEMON_DAMAGE_HINTS_H_
#define REPOTXN_DAEMON_DAMAGE_HINTS_H_

#include <map>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "txn/repository_path.h"
#include "txn/store.h"

namespace repotxn::daemon {

class DamageHints {
 public:
  // `store` must outlive it.
  explicit DamageHints(txn::Store* store) : store_(store) {}

  // A fetch failed after its response had begun. Does not block.
  void NoteBrokenFetch(const txn::RepositoryPath& path) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether a fetch broke within the last minute, and no scrub has cleared the repository since.
  // If so, it requests that scrub. An evicted repository is not suspect.
  bool IsSuspect(const txn::RepositoryPath& path) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether the scrubber knows of damage in the repository or its fork network.
  bool IsDamaged(const txn::RepositoryPath& path);

 private:
  txn::Store* const store_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::map<std::string, absl::Time> broken_at_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::daemon

#endif  // REPOTXN_DAEMON_DAMAGE_HINTS_H_
