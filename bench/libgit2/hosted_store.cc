#include "bench/libgit2/hosted_store.h"

#include <algorithm>
#include <vector>

#include "bench/libgit2/store_host.h"
#include "storage/status_macros.h"

namespace repotxn::bench {

absl::Status HostedStore::Open(const History& history, const std::string& root,
                               txn::StoreOptions options) {
  std::vector<RepositoryId> ids;
  if (workload_.call == HostCall::kListRefs) {
    const auto make = [&](const std::string& path) {
      return MakePacked(history, path, kRefsToList);
    };
    REPOTXN_ASSIGN_OR_RETURN(adopted_, Adopt(root, options, make));
    ids = {adopted_.id};
  } else {
    if (workload_.has_equal_cache) options.object_cache_bytes = kPeerCacheBytes;
    REPOTXN_ASSIGN_OR_RETURN(made_,
                             BenchStore::Make(&history, root, workload_.repositories, options));
    for (int n = 0; n < workload_.repositories; ++n) ids.push_back(made_->id(n));
  }
  store().PauseHousekeeping(true);
  if (made_) REPOTXN_RETURN_IF_ERROR(made_->SetRef(0, kMainBranch, history.commits.back()));
  if (workload_.call == HostCall::kAncestry || workload_.call == HostCall::kMerge) {
    const auto index = [&](txn::Transaction& txn) {
      return txn.WriteDerivedIndexes(ids[0]).status();
    };
    REPOTXN_RETURN_IF_ERROR(store().Run({}, index).status);
  }
  host_ = NewStoreHost(workload_, &store(), std::move(ids));
  return store().Checkpoint();
}

bool IsHousekeeping(txn::Store& store) {
  return std::ranges::any_of(store.HousekeepingStatus().repositories, [](const auto& repository) {
    return std::ranges::any_of(repository.tasks, &txn::TaskStatus::is_running);
  });
}

}  // namespace repotxn::bench
