// Lets one thread at a time work on each of some named things, for as long as a transfer may take.
//
// Thread-safe; callers hold no mutex, and no other turn of the same object.
#ifndef REPOTXN_SERVICES_CACHE_TURNS_H_
#define REPOTXN_SERVICES_CACHE_TURNS_H_

#include <atomic>
#include <set>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "storage/base/sync.h"
#include "storage/wait_limit.h"

namespace repotxn::txn::cache {

class Turns {
 public:
  // Calls `work` once all `names` are free. kCancelled if the wait is.
  absl::Status Run(const std::set<std::string>& names, const storage::CancellationToken& cancel,
                   absl::FunctionRef<absl::Status()> work) ABSL_LOCKS_EXCLUDED(mutex_);
  bool has_waiters() const { return waiting_.load() > 0; }

 private:
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar ended_;
  std::set<std::string> taken_ ABSL_GUARDED_BY(mutex_);
  std::atomic<int> waiting_{0};
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_TURNS_H_
