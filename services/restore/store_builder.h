// Builds a cleanly closed store from one backup and the archive, and compares its repositories with
// their inventories. Thread-safe.
#ifndef REPOTXN_SERVICES_BACKUP_STORE_BUILDER_H_
#define REPOTXN_SERVICES_BACKUP_STORE_BUILDER_H_

#include <cstdint>
#include <map>
#include <set>

#include "absl/status/statusor.h"
#include "services/backup_directory/directory.h"
#include "services/cache/offloader.h"
#include "services/restore/restore_filter.h"
#include "services/restore/restore_plan.h"
#include "storage/file_system.h"
#include "txn/backup.h"

namespace repotxn::txn::backup {

struct BuiltStore {
  std::map<RepositoryId, RestoredRepository> damaged;  // Among those that the filter keeps.
  std::set<RepositoryId> set_aside;                    // Their directories could not be written.
  int64_t files = 0;
  int64_t bytes = 0;
};

// `store` must be empty. A pack that cannot be read from the backup only damages its repository.
// Errors: kDataLoss if anything else cannot; kCancelled; those of the directory, the disk and
// `offloader`, which may be null.
absl::StatusOr<BuiltStore> BuildStore(Directory* directory, storage::FileSystem* store,
                                      const StoreId& incarnation, const RestorePlan& plan,
                                      const RestoreFilter& filter, const BackupControl& control,
                                      cache::Offloader* offloader);

// Replaces the repositories `ids` of a built store with those of the store in its subdirectory
// `other`, which must be at the same LSN. Not durable or atomic.
absl::Status GraftRepositories(storage::FileSystem* store, const storage::StorePath& other,
                               const std::set<RepositoryId>& ids);

}  // namespace repotxn::txn::backup

#endif  // REPOTXN_SERVICES_BACKUP_STORE_BUILDER_H_
