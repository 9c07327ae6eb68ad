// Chooses the backups from which the repositories of a restore can reach the planned LSN.
// Thread-safe.
#ifndef REPOTXN_SERVICES_BACKUP_RESTORE_SOURCES_H_
#define REPOTXN_SERVICES_BACKUP_RESTORE_SOURCES_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "services/restore/restore_filter.h"
#include "services/restore/restore_plan.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

// Points into the index that it was made from.
struct RestoreSources {
  // Routes to the same entry, each from another backup, the most promising first. Never empty.
  std::vector<RestorePlan> plans;
  RestoreFilter filter;
  // The repositories that the first backup records as damaged, and where each is expected to come
  // from. Only with `allow_damaged` can one have a problem.
  std::vector<RestoredRepository> expected;
};

// Goes by what the backups have recorded, and reads none of their packs. Errors as for
// RestoreBackup().
absl::StatusOr<RestoreSources> ChooseSources(Directory* directory, const DirectoryIndex& index,
                                             const RestorePlan& plan,
                                             const RestoreOptions& options);

// The kDataLoss for a restore that has no intact copy of `damaged`. It names the newest LSN that
// works. `found` says which repositories turned out to be damaged in which backups.
using FoundDamage = std::map<const Descriptor*, std::set<RepositoryId>>;
absl::Status NoIntactCopyError(Directory* directory, const DirectoryIndex& index,
                               const RestorePlan& plan, const RestoreOptions& options,
                               const std::vector<RestoredRepository>& damaged,
                               const FoundDamage& found);

// Empty, or what the backup has recorded about damage to the repository.
std::string RecordedDamage(const BackupInfo& backup, const RepositoryId& id);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_SERVICES_BACKUP_RESTORE_SOURCES_H_
