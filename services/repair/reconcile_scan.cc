#include "services/repair/reconcile_scan.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "objects/error_detail.h"
#include "objects/read/alternates.h"
#include "storage/status_macros.h"
#include "txn/format/catalogue.h"
#include "txn/format/layout.h"

namespace repotxn::txn {

ReconcileScan::ReconcileScan(storage::FileSystem* fs, RowSpace* rows)
    : fs_(fs),
      rows_(rows),
      walk_(*fs, layout::Repositories(), {.vanished = storage::Vanished::kMissing}) {}

absl::StatusOr<bool> ReconcileScan::Step(wal::Lsn at) {
  int left = kItemsPerStep;
  while (left > 0 && !prefixes_.empty()) {
    REPOTXN_ASSIGN_OR_RETURN(const std::vector<Row> rows,
                             rows_->Scan(prefixes_.back(), after_, at, left));
    for (const Row& row : rows) {
      REPOTXN_RETURN_IF_ERROR(prefixes_.back() == "r/" ? CheckRepositoryRow(row)
                                                       : CheckPathRow(row));
    }
    left -= static_cast<int>(rows.size());
    after_ = left == 0 ? rows.back().key : "";
    if (left > 0) prefixes_.pop_back();
  }
  for (; left > 0 && walk_.Next(); --left) REPOTXN_RETURN_IF_ERROR(CheckEntry(at));
  REPOTXN_RETURN_IF_ERROR(walk_.status());
  return left > 0;
}

std::vector<Discrepancy> ReconcileScan::TakeFound() {
  std::sort(found_.begin(), found_.end());
  return std::move(found_);
}

void ReconcileScan::Note(DiscrepancyKind kind, const storage::StorePath& path,
                         absl::string_view detail) {
  found_.push_back({kind, path.text(), std::string(detail)});
}

absl::Status ReconcileScan::CheckRepositoryRow(const Row& row) {
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromBytes(row.key.substr(2)));
  const storage::StorePath directory = layout::RepositoryDirectory(id);
  const auto info = fs_->Stat(directory);
  if (!info.ok() && !absl::IsNotFound(info.status())) return info.status();
  if (!info.ok() || info->kind != storage::FileKind::kDirectory) {
    Note(DiscrepancyKind::kMissingDirectory, directory);
    return absl::OkStatus();
  }
  // The chain of a deleted repository may grow too deep or lose a pool. Undeleting checks it.
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryRow repository, DecodeRepositoryRow(row.value));
  if (repository.is_removed()) return absl::OkStatus();
  absl::Status chain = objects::ResolveChain(*fs_, directory / "objects").status();
  if (!absl::IsInvalidArgument(chain) && !absl::IsFailedPrecondition(chain)) return chain;
  Note(DiscrepancyKind::kDanglingLink, directory / "objects/info/alternates",
       absl::StrCat(chain.message(), " ", objects::ErrorDetail(chain, "path")));
  return absl::OkStatus();
}

absl::Status ReconcileScan::CheckPathRow(const Row& row) {
  REPOTXN_ASSIGN_OR_RETURN(const PathRow named, DecodePathRow(row.value));
  if (!named.repository) return absl::OkStatus();
  const std::string path = row.key.substr(2);
  const storage::StorePath link = layout::RepositoryLink(path);
  const std::string target = layout::RepositoryLinkTarget(path, *named.repository);
  const auto actual = fs_->ReadLink(link);
  if (absl::IsNotFound(actual.status())) {
    Note(DiscrepancyKind::kMissingSymlink, link, target);
  } else if (!actual.ok() || *actual != target) {
    Note(DiscrepancyKind::kWrongSymlink, link, target);
  }
  return absl::OkStatus();
}

absl::Status ReconcileScan::CheckEntry(wal::Lsn at) {
  const storage::StorePath& path = walk_.path();
  const storage::StorePath by_id = layout::RepositoryDirectories();
  const bool is_directory = walk_.kind() == storage::FileKind::kDirectory;
  if (path == by_id) walk_.DescendInto(by_id);  // It is an error if that is no directory.
  if (path == by_id || (is_directory && path.Parent() == by_id)) return absl::OkStatus();
  DiscrepancyKind discrepancy = DiscrepancyKind::kUnregisteredDirectory;
  if (path.IsWithin(by_id)) {
    walk_.Prune();
    if (const auto id = RepositoryOfDirectory(path)) {
      REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, rows_->Get(RepositoryKey(*id), at));
      if (row) return absl::OkStatus();
    }
  } else {
    absl::string_view name = path.text();
    if (!absl::ConsumeSuffix(&name, ".git")) return absl::OkStatus();
    walk_.Prune();
    if (walk_.kind() != storage::FileKind::kSymlink) return absl::OkStatus();
    name.remove_prefix(layout::Repositories().text().size() + 1);
    REPOTXN_ASSIGN_OR_RETURN(const std::optional<Row> row, rows_->Get(PathKey(name), at));
    if (row && row->value != Encode(PathRow{})) return absl::OkStatus();
    discrepancy = DiscrepancyKind::kStaleSymlink;
  }
  // The entry may have been listed many steps ago, and removed with its row since.
  REPOTXN_ASSIGN_OR_RETURN(const bool exists, storage::Exists(*fs_, path));
  if (exists) Note(discrepancy, path);
  return absl::OkStatus();
}

}  // namespace repotxn::txn
