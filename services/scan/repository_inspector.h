// Examines the repositories of a store that is taking commits: private to txn/.
//
// A healthy repository is read without a lock and is not opened. Only a suspicion is confirmed
// under the repository's latch. Calls return kNotFound for a repository that has been purged.
//
// Thread-safe. The arguments must outlive it.
#ifndef REPOTXN_TXN_REPOSITORY_INSPECTOR_H_
#define REPOTXN_TXN_REPOSITORY_INSPECTOR_H_

#include <memory>
#include <optional>
#include <vector>

#include "services/scan/damage_scan.h"
#include "txn/apply/file_checksums.h"
#include "txn/apply/materializer.h"
#include "txn/format/catalogue.h"
#include "txn/state/condemned_files.h"
#include "txn/state/repository_table.h"
#include "txn/state/row_space.h"
#include "txn/state/snapshot_registry.h"

namespace repotxn::txn {

class RepositoryInspector {
 public:
  RepositoryInspector(storage::FileSystem* fs, RowSpace* rows, RepositoryTable* repositories,
                      SnapshotRegistry* registry, const CondemnedFiles* condemned,
                      Materializer* materializer, FileChecksums* checksums)
      : fs_(fs),
        rows_(rows),
        repositories_(repositories),
        registry_(registry),
        condemned_(condemned),
        materializer_(materializer),
        checksums_(checksums) {}

  // The newest committed state of the catalogue.
  absl::StatusOr<RepositoryRow> RowOf(const RepositoryId& id);
  absl::StatusOr<std::vector<RepositoryId>> AlternatesOf(const RepositoryId& id);
  absl::StatusOr<std::optional<RepositoryId>> NextAfter(const RepositoryId& id);
  absl::StatusOr<std::shared_ptr<RepositoryState>> Open(const RepositoryId& id);
  // Whether `file` belongs to a pack that a commit has removed.
  bool IsRemoved(const RepositoryId& id, absl::string_view file) const;

  absl::StatusOr<std::vector<FileDamage>> CheckChecksums(const RepositoryId& id,
                                                         const objects::ReadPacer& pacer);
  absl::StatusOr<std::vector<FileDamage>> CheckStructure(const RepositoryId& id);

  // How an inventory describes the refs: see TakeInventory() and TakeInventoryByContent().
  enum class Refs : uint8_t { kByFile, kByContent };

  // Whatever is on disk now. It may lag behind the log or mix several states.
  absl::StatusOr<Inventory> QuickInventory(const RepositoryId& id, Refs refs);

  struct ExactInventory {
    Inventory files;
    wal::Lsn lsn;
    absl::Status materialized;  // Not OK if the directory could not be brought up to `lsn`.
  };
  absl::StatusOr<ExactInventory> TakeExactInventory(RepositoryState* state, Refs refs);

  Materializer* materializer() const { return materializer_; }

 private:
  // Adds the files that differ from their recorded checksums. Requires the latch.
  absl::Status AddChangedFiles(const RepositoryId& id, std::vector<FileDamage>* damage);
  absl::StatusOr<std::optional<Row>> NewestRow(absl::string_view key);
  // Materializes the repository and calls `read` under its latch.
  using Reader = absl::FunctionRef<absl::Status(wal::Lsn lsn, const absl::Status& materialized,
                                                PackFilter is_live)>;
  absl::Status ReadLatched(RepositoryState* state, Reader read);

  storage::FileSystem* const fs_;
  RowSpace* const rows_;
  RepositoryTable* const repositories_;
  SnapshotRegistry* const registry_;
  const CondemnedFiles* const condemned_;
  Materializer* const materializer_;
  FileChecksums* const checksums_;  // Null on a cluster node.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPOSITORY_INSPECTOR_H_
