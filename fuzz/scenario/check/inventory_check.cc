#include "fuzz/scenario/check/inventory_check.h"

#include <string>

#include "absl/algorithm/container.h"
#include "absl/strings/str_cat.h"
#include "fuzz/scenario/model/row_view.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {
namespace {

std::string DescribeSummary(const txn::InventorySummary& summary) {
  return absl::StrCat(summary.refs, " refs, ", summary.files, " files of ", summary.file_bytes,
                      " bytes, ", summary.packs, " packs of ", summary.pack_bytes, " bytes");
}

}  // namespace

absl::Status CheckInventoryCounts(txn::Store& store, const Rows& rows) {
  for (const auto& [text, name] : RowsUnder(rows, "path:")) {
    if (name == kGroupRow) continue;
    REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse(text));
    REPOTXN_ASSIGN_OR_RETURN(const txn::InventorySummary summary, store.Inventory(path));
    const int64_t refs = std::ssize(RowsUnder(rows, name + ":ref:"));
    const int64_t files = absl::c_count_if(RowsUnder(rows, name + ":file:"), [](const auto& row) {
      return row.second != kDirectoryRow;
    });
    if (summary.refs == refs && summary.files == files) continue;
    return absl::DataLossError(absl::StrCat("the inventory of ", name, " has ",
                                            DescribeSummary(summary), ", expected ", refs,
                                            " refs and ", files, " files"));
  }
  return absl::OkStatus();
}

absl::Status AcceptIntact(txn::Store& store, const RepositoryId& id,
                          const txn::RepositoryPath& path, txn::Accepted what) {
  const uint64_t first_lsn = store.committed_lsn().value();
  const auto before = store.Inventory(path);
  REPOTXN_ASSIGN_OR_RETURN(const auto differences, store.AcceptDamage(id, what));
  if (!differences.empty())
    return absl::DataLossError(absl::StrCat(differences[0].file, ": ", differences[0].problem));
  const auto after = store.Inventory(path);
  // Another commit during a pause may have changed the repository, or put another at its path.
  if (store.committed_lsn().value() != first_lsn + 1 || !before.ok() || !after.ok())
    return absl::OkStatus();
  if (DescribeSummary(*before) == DescribeSummary(*after)) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat("the inventory had ", DescribeSummary(*before),
                                          ", and now has ", DescribeSummary(*after)));
}

}  // namespace repotxn::scenario
