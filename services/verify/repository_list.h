// The repositories that a verification visits. Private to txn/.
#ifndef REPOTXN_TXN_VERIFY_REPOSITORY_LIST_H_
#define REPOTXN_TXN_VERIFY_REPOSITORY_LIST_H_

#include <vector>

#include "absl/status/statusor.h"
#include "txn/store.h"

namespace repotxn::txn::verify {

struct RepositoryList {
  std::vector<RepositoryInfo> live;
  std::vector<RepositoryInfo> deleted;  // `path` is the DeletedName().
};

// The former path may be in use again, so findings also give the id.
std::string DeletedName(absl::string_view path, const RepositoryId& id);

// Not atomic: a repository that moves meanwhile may be listed twice or not at all.
absl::StatusOr<RepositoryList> ListAllRepositories(Store& store, const storage::WaitLimit& limit);

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_REPOSITORY_LIST_H_
