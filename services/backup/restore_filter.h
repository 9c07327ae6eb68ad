// Limits a restore to one repository and the pools that it borrows from. The others keep their
// catalogue rows, so that every entry still applies, but get no files or refs. Thread-compatible.
#ifndef REPOTXN_TXN_BACKUP_RESTORE_FILTER_H_
#define REPOTXN_TXN_BACKUP_RESTORE_FILTER_H_

#include <optional>
#include <set>
#include <string>

#include "absl/status/statusor.h"
#include "services/backup/restore_plan.h"

namespace repotxn::txn::backup {

class RestoreFilter {
 public:
  // Keeps everything if `path` is empty. kNotFound if no repository had it at the plan's LSN.
  static absl::StatusOr<RestoreFilter> Create(storage::FileSystem* directory,
                                              const RestorePlan& plan, const std::string& path);

  bool KeepsRow(absl::string_view key) const;
  bool KeepsFile(const storage::StorePath& path) const;
  void Apply(wal::DecodedEntry* entry) const;

 private:
  bool Keeps(const RepositoryId& id) const { return !wanted_ || wanted_->contains(id); }

  std::optional<std::set<RepositoryId>> wanted_;
  storage::StorePath link_;
};

// Visits the rows of a backup in key order.
absl::Status VisitBackupRows(
    storage::FileSystem* directory, const Descriptor& backup,
    absl::FunctionRef<absl::Status(absl::string_view key, absl::string_view value)> visit);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_TXN_BACKUP_RESTORE_FILTER_H_
