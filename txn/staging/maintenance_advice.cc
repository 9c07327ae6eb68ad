#include "txn/staging/maintenance_advice.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/string_view.h"

namespace repotxn::txn {

std::string MaintenanceAdvice(const std::vector<std::string>& arguments) {
  static constexpr struct {
    absl::string_view command;
    absl::string_view subcommand;  // An empty one matches all.
    absl::string_view call;
  } kRows[] = {
      {"gc", "", "Store::RunHousekeeping"},
      {"maintenance", "run", "Store::RunHousekeeping"},
      {"pack-refs", "", "Store::RunHousekeeping"},
      {"refs", "optimize", "Store::RunHousekeeping"},
      {"repack", "", "Transaction::RepackObjects"},
      {"prune", "", "Transaction::RepackObjects"},
      {"prune-packed", "", "Transaction::MergePacks"},
      {"multi-pack-index", "repack", "Transaction::MergePacks"},
      {"multi-pack-index", "expire", "Transaction::MergePacks"},
      {"multi-pack-index", "write", "Transaction::WriteDerivedIndexes"},
      {"commit-graph", "write", "Transaction::WriteDerivedIndexes"},
  };
  if (arguments.empty()) return "";
  for (const auto& row : kRows) {
    if (arguments.front() != row.command) continue;
    if (!row.subcommand.empty() && !absl::c_linear_search(arguments, row.subcommand)) continue;
    return absl::StrCat("`git ", row.command,
                        "` in a snapshot does not maintain the repository: call ", row.call,
                        "() instead");
  }
  return "";
}

}  // namespace repotxn::txn
