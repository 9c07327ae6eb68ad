#include "fuzz/scenario/rest_check.h"

#include <climits>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "txn/format/layout.h"

namespace repotxn::scenario {
namespace {

// One round may only finish an asynchronous deletion, and a round purges 16 repositories.
constexpr int kRestRoundsMax = 4;

absl::Status FindWorkLeft(txn::Store& store, storage::FileSystem& fs,
                          const std::set<RepositoryId>& in_use) {
  REPOTXN_ASSIGN_OR_RETURN(const auto deleted, store.ListDeletedRepositories());
  for (const txn::RepositoryInfo& info : deleted) {
    if (!in_use.contains(info.id)) return absl::UnknownError(info.path + " is not purged");
  }
  const txn::StoreMetrics metrics = store.Metrics();
  if (metrics.repositories_set_aside > 0) return absl::UnknownError("a repository is set aside");
  if (metrics.packs_condemned == 0) return absl::OkStatus();
  if (in_use.empty()) return absl::UnknownError("a pack is still condemned");
  REPOTXN_ASSIGN_OR_RETURN(const auto live, store.ListRepositories("", "", INT_MAX));
  for (const txn::RepositoryInfo& info : live) {
    if (in_use.contains(info.id)) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto summary,
                             store.Inventory(*txn::RepositoryPath::Parse(info.path)));
    REPOTXN_ASSIGN_OR_RETURN(const auto files,
                             fs.List(txn::layout::RepositoryDirectory(info.id) / "objects/pack"));
    const auto is_pack = [](const auto& file) { return file.name.ends_with(".pack"); };
    if (absl::c_count_if(files, is_pack) != summary.packs)
      return absl::UnknownError(absl::StrCat("a removed pack of ", info.path, " is still on disk"));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status CheckComesToRest(txn::Store& store, storage::FileSystem& fs, Recorder& clock,
                              const std::set<RepositoryId>& in_use) {
  absl::Status left;
  for (int round = 0; round < kRestRoundsMax; ++round) {
    clock.Advance(kUndeleteRetention);
    REPOTXN_RETURN_IF_ERROR(store.RunBackgroundWork());
    left = FindWorkLeft(store, fs, in_use);
    if (left.ok()) break;
  }
  REPOTXN_RETURN_IF_ERROR(left);
  REPOTXN_RETURN_IF_ERROR(store.Checkpoint());
  return store.Readiness();
}

}  // namespace repotxn::scenario
