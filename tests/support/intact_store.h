// Checks that a store which nobody has damaged raises no alarm.
#ifndef REPOTXN_TESTS_SUPPORT_INTACT_STORE_H_
#define REPOTXN_TESTS_SUPPORT_INTACT_STORE_H_

#include <climits>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace repotxn::testing {

// Each live repository must have an inventory, and its refs and files must agree with it. This
// syncs nothing, so a crash afterwards loses as much as one before.
inline absl::Status CheckInventoriesAgree(txn::Store& store) {
  REPOTXN_ASSIGN_OR_RETURN(const auto repositories, store.ListRepositories("", "", INT_MAX));
  for (const txn::RepositoryInfo& info : repositories) {
    REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse(info.path));
    REPOTXN_RETURN_IF_ERROR(store.Inventory(path).status());
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<std::string> changed, store.CheckFiles(info.id));
    if (!changed.empty()) return absl::DataLossError(absl::StrCat(info.path, ": ", changed[0]));
  }
  return absl::OkStatus();
}

// Also covers the checksums of packs, and deleted repositories.
inline absl::Status CheckScrubFindsNothing(txn::Store& store) {
  REPOTXN_ASSIGN_OR_RETURN(const txn::ScrubReport report, store.Scrub({}));
  if (report.damaged.empty()) return report.metadata;
  const txn::RepositoryScrub& first = report.damaged.front();
  return absl::DataLossError(
      absl::StrCat(first.path, ": ", first.damage.at(0).file, ": ", first.damage.at(0).problem));
}

}  // namespace repotxn::testing

#endif  // REPOTXN_TESTS_SUPPORT_INTACT_STORE_H_
