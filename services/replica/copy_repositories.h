// The first and fast part of a store copy (services/replica/store_copy.h): private to txn/.
//
// An inventory says what a repository must hold, so no witness has to be asked about it.
//
//   - A repository whose inventory has not changed since this node's last checkpoint is not read.
//   - Any other comes whole, except for the packs that are here, in one stream with many others. It
//     is built in staging/, and replaces this node's directory if it agrees with the inventory.
//   - Refs that entries have changed since cannot be checked yet. The store does so when it has
//     applied those entries, as it does for any repository.
//
// All else is left to FileCopier: repositories without an inventory, and those that disagree with
// it, are disputed or have loose objects, which an inventory does not list.
#ifndef REPOTXN_SERVICES_REPLICA_COPY_REPOSITORIES_H_
#define REPOTXN_SERVICES_REPLICA_COPY_REPOSITORIES_H_

#include <cstdint>
#include <functional>
#include <set>

#include "absl/status/statusor.h"
#include "services/replica/copy_session.h"
#include "storage/file_system.h"
#include "storage/kv/metadata_store.h"

namespace repotxn::txn {

struct RepositoryCopyOptions {
  // Whether this node's directories hold nothing that the source's history lacks, so that they may
  // be replaced. Otherwise only missing repositories are copied.
  bool replaces = false;
  std::set<RepositoryId> disputed = {};
  int streams = 1;
  // Called on any thread, with what was added since the last call. An error ends the copy.
  std::function<absl::Status(int64_t repositories, int64_t bytes)> advance;
};

struct CopiedRepositories {
  std::set<RepositoryId> done;
  int64_t files_sent = 0;
  int64_t files_kept = 0;
};

// `catalogue` holds the source's rows. Nothing is synced. Errors: those of the disk, of `advance`,
// and of the connection to the source.
absl::StatusOr<CopiedRepositories> CopyRepositories(storage::FileSystem* fs,
                                                    storage::MetadataStore* catalogue,
                                                    const CopySession* source,
                                                    const RepositoryCopyOptions& options);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_REPLICA_COPY_REPOSITORIES_H_
