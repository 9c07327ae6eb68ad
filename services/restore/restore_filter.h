// Limits a restore to some repositories. The others keep their catalogue rows, so that every entry
// still applies, but get no files or refs. Thread-compatible.
#ifndef REPOTXN_TXN_BACKUP_RESTORE_FILTER_H_
#define REPOTXN_TXN_BACKUP_RESTORE_FILTER_H_

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "services/restore/restore_plan.h"
#include "txn/format/catalogue.h"

namespace repotxn::txn::backup {

// The repositories at the LSN of a plan, including those that can still be undeleted.
struct PlannedCatalogue {
  wal::Lsn lsn;
  std::map<RepositoryId, RepositoryRow> rows;
  std::map<RepositoryId, std::vector<RepositoryId>> pools;
};
absl::StatusOr<PlannedCatalogue> ReadPlannedCatalogue(Directory* directory,
                                                      const RestorePlan& plan);

class RestoreFilter {
 public:
  // Keeps everything.
  RestoreFilter() = default;
  explicit RestoreFilter(std::set<RepositoryId> wanted) : wanted_(std::move(wanted)) {}
  // Keeps the repository at `path` and the pools that it borrows from. kNotFound if there is none.
  static absl::StatusOr<RestoreFilter> OfPath(const PlannedCatalogue& catalogue,
                                              const std::string& path);

  bool Keeps(const RepositoryId& id) const { return !wanted_ || wanted_->contains(id); }
  bool KeepsRow(absl::string_view key) const;
  bool KeepsFile(const storage::StorePath& path) const;
  void Apply(wal::DecodedEntry* entry) const;

 private:
  std::optional<std::set<RepositoryId>> wanted_;
  storage::StorePath link_;
};

// Visits the rows of a backup in key order.
absl::Status VisitBackupRows(
    Directory* directory, const Descriptor& backup,
    absl::FunctionRef<absl::Status(absl::string_view key, absl::string_view value)> visit);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_RESTORE_FILTER_H_
