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
    options.object_cache_bytes = workload_.cache_bytes;
    REPOTXN_ASSIGN_OR_RETURN(made_,
                             BenchStore::Make(&history, root, workload_.repositories, options));
    for (int n = 0; n < workload_.repositories; ++n) ids.push_back(made_->id(n));
  }
  store().PauseHousekeeping(true);
  if (made_) REPOTXN_RETURN_IF_ERROR(made_->SetRef(0, kMainBranch, history.commits.back()));
  if (workload_.has_packed_refs) {
    txn::HousekeepingRun run;
    run.tasks = {txn::HousekeepingTask::kPackRefs};
    std::string name;
    const auto describe = [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const auto info, txn.Describe(ids[0]));
      name = info.path;
      return absl::OkStatus();
    };
    REPOTXN_RETURN_IF_ERROR(store().Run({}, describe).status);
    REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse(name));
    REPOTXN_ASSIGN_OR_RETURN(const auto results, store().RunHousekeeping(path, run));
    if (results.front().refs_packed == 0) return absl::InternalError("the refs were not packed");
  }
  if (workload_.has_commit_graph()) {
    const auto index = [&](txn::Transaction& txn) {
      return txn.WriteDerivedIndexes(ids[0]).status();
    };
    REPOTXN_RETURN_IF_ERROR(store().Run({}, index).status);
  }
  ids_ = ids;
  host_ = NewStoreHost(workload_, &store(), std::move(ids));
  return store().Checkpoint();
}

bool IsHousekeeping(txn::Store& store) {
  return std::ranges::any_of(store.HousekeepingStatus().repositories, [](const auto& repository) {
    return std::ranges::any_of(repository.tasks, &txn::TaskStatus::is_running);
  });
}

}  // namespace repotxn::bench
