#include "services/cache/turns.h"

#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "storage/status_macros.h"

namespace repotxn::txn::cache {

absl::Status Turns::Run(const std::set<std::string>& names,
                        const storage::CancellationToken& cancel,
                        absl::FunctionRef<absl::Status()> work) {
  {
    const storage::WaitLimit limit{.cancellation = cancel};
    const storage::CancellationWaker waker(limit, &mutex_, &ended_);
    const storage::MutexLock lock(&mutex_);
    const auto is_wanted = [&names](const std::string& name) { return names.contains(name); };
    ++waiting_;
    while (std::ranges::any_of(taken_, is_wanted) && limit.Check().ok()) ended_.Wait(&mutex_);
    --waiting_;
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    taken_.insert(names.begin(), names.end());
  }
  const absl::Cleanup end = [&] {
    const storage::MutexLock lock(&mutex_);
    for (const std::string& name : names) taken_.erase(name);
    ended_.SignalAll();
  };
  return work();
}

}  // namespace repotxn::txn::cache
