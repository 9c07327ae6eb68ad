#include "services/verify/repository_list.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "locks/derivation.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::txn::verify {

std::string DeletedName(absl::string_view path, const RepositoryId& id) {
  return absl::StrCat(path, " (deleted, id ", id.ToHex(), ")");
}

absl::StatusOr<RepositoryList> ListAllRepositories(Store& store, const storage::WaitLimit& limit) {
  constexpr int kRowsPerPage = 1000;
  RepositoryList list;
  for (const absl::string_view prefix : {absl::string_view(), locks::kNetworkPathPrefix}) {
    for (std::string after;; after = list.live.back().path) {
      REPOTXN_RETURN_IF_ERROR(limit.Check());
      REPOTXN_ASSIGN_OR_RETURN(const auto page,
                               store.ListRepositories(prefix, after, kRowsPerPage, kLocalRead));
      list.live.insert(list.live.end(), page.begin(), page.end());
      if (std::ssize(page) < kRowsPerPage) break;
    }
  }
  // An earlier release could give a repository a path with the prefix of the pools.
  std::ranges::sort(list.live, {}, &RepositoryInfo::path);
  list.live.erase(std::unique(list.live.begin(), list.live.end(),
                              [](const auto& a, const auto& b) { return a.path == b.path; }),
                  list.live.end());
  REPOTXN_ASSIGN_OR_RETURN(list.deleted, store.ListDeletedRepositories(kLocalRead));
  for (RepositoryInfo& row : list.deleted) row.path = DeletedName(row.path, row.id);
  return list;
}

}  // namespace repotxn::txn::verify
