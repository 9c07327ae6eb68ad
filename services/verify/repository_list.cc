#include "services/verify/repository_list.h"

#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"

namespace repotxn::txn::verify {

std::string DeletedName(absl::string_view path, const RepositoryId& id) {
  return absl::StrCat(path, " (deleted, id ", id.ToHex(), ")");
}

absl::StatusOr<RepositoryList> ListAllRepositories(Store& store, const storage::WaitLimit& limit) {
  constexpr int kRowsPerPage = 1000;
  RepositoryList list;
  for (std::string after;; after = list.live.back().path) {
    REPOTXN_RETURN_IF_ERROR(limit.Check());
    REPOTXN_ASSIGN_OR_RETURN(const auto page, store.ListRepositories("", after, kRowsPerPage));
    list.live.insert(list.live.end(), page.begin(), page.end());
    if (std::ssize(page) < kRowsPerPage) break;
  }
  REPOTXN_ASSIGN_OR_RETURN(list.deleted, store.ListDeletedRepositories());
  for (RepositoryInfo& row : list.deleted) row.path = DeletedName(row.path, row.id);
  return list;
}

}  // namespace repotxn::txn::verify
