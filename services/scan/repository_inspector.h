// Scans the repositories of a store that is taking commits: private to txn/. Verification, the
// scrubber and everything else that looks for damage in a live repository use Scan().
//
// Files are read without a lock. Only a suspicion is confirmed under the repository's latch, and no
// pack is read under it. Calls return kNotFound for a repository that has been purged.
//
// Thread-safe. The arguments must outlive it.
#ifndef REPOTXN_TXN_REPOSITORY_INSPECTOR_H_
#define REPOTXN_TXN_REPOSITORY_INSPECTOR_H_

#include <memory>
#include <optional>
#include <vector>

#include "services/scan/damage_scan.h"
#include "services/scan/scan_copy.h"
#include "txn/apply/entry_applier.h"

namespace repotxn::txn {

// Each depth finds all that the shallower ones find.
enum class ScanDepth : uint8_t {
  kNames,      // Names, sizes, refs and small files. Reads no pack.
  kChecksums,  // Every byte of every file.
  kFsck,       // Stock Git on a copy made of hard links.
};

class RepositoryInspector {
 public:
  RepositoryInspector(StoreRoot* root, CommittedState* state, EntryApplier* applier)
      : fs_(root->file_system()), state_(state), applier_(applier) {}

  // The newest committed state of the catalogue.
  absl::StatusOr<RepositoryRow> RowOf(const RepositoryId& id);
  absl::StatusOr<std::vector<RepositoryId>> AlternatesOf(const RepositoryId& id);
  absl::StatusOr<std::optional<RepositoryId>> NextAfter(const RepositoryId& id);
  absl::StatusOr<std::shared_ptr<RepositoryState>> Open(const RepositoryId& id);
  // Whether `file` belongs to a pack that a commit has removed.
  bool IsRemoved(const RepositoryId& id, absl::string_view file) const;

  // Compares the repository with its inventory, if it has one, and with what Git requires. The
  // verdict blocks or unblocks it. A file is named once. The caller must not hold the latch. An
  // error of `pacer` also ends Git. `git`, if not null, gets what is no damage.
  // Errors: those of `pacer`, and failures that say nothing about the files, such as an old Git.
  absl::StatusOr<std::vector<FileDamage>> Scan(const RepositoryId& id, ScanDepth depth,
                                               const objects::ReadPacer& pacer = {},
                                               GitCheck* git = nullptr);
  // The part of a kChecksums scan that compares the files with the inventory and the catalogue. It
  // does not blame a borrower for what its pool lacks. The store must not be taking commits.
  absl::StatusOr<std::vector<FileDamage>> CompareWithRecords(RepositoryState* state,
                                                             const objects::ReadPacer& pacer);
  // See AlternatesWriter::Repair().
  int RepairAlternates(const RepositoryId& id);
  // Waits until the entries are published whose work may be visible in the directories.
  // kUnavailable if the log has stopped; those of `pacer`.
  absl::Status AwaitDirectoryWork(const objects::ReadPacer& pacer);

  // Whatever is on disk now. It may lag behind the log or mix several states.
  absl::StatusOr<Inventory> QuickInventory(const RepositoryId& id);

  struct ExactInventory {
    Inventory files;
    wal::Lsn lsn;
    absl::Status materialized;  // Not OK if the directory could not be brought up to `lsn`.
  };
  absl::StatusOr<ExactInventory> TakeExactInventory(RepositoryState* state);

  Materializer* materializer() const { return applier_->materializer(); }
  CommittedState* state() const { return state_; }
  // An unused scratch directory.
  ScanCopy NewCopy() const { return {state_, applier_->snapshots()->NewPath()}; }

 private:
  using Damage = std::vector<FileDamage>;

  absl::StatusOr<Damage> FindCorruptFiles(RepositoryState* state, const objects::ReadPacer& pacer);
  // A file that differed from its item. It is corrupt unless a commit or a repair explains that.
  struct Suspect {
    FileDamage damage;
    InventoryItem item;
    uint64_t inode = 0;
  };
  absl::StatusOr<Damage> Confirm(RepositoryState* state, std::vector<Suspect> suspects,
                                 const objects::ReadPacer& pacer);
  // These two fail as CheckNotRelinked() does.
  absl::Status AddDamageByNames(RepositoryState* state, const objects::ReadPacer& pacer,
                                Damage* damage);
  absl::Status AddDamageByGit(RepositoryState* state, const objects::ReadPacer& pacer,
                              GitCheck* git, Damage* damage);
  absl::StatusOr<Damage> CheckStructure(RepositoryState* state);
  absl::Status CheckAlternates(const RepositoryId& id, wal::Lsn at, Damage* damage);
  // Adds the files that differ from their recorded checksums. Requires the latch.
  absl::Status AddChangedFiles(const RepositoryId& id, Damage* damage);
  // kAborted if a link of the repository or its pools has changed since `at`, a snapshot in use, or
  // one of them was purged since. Neither takes the latch, so either can look like damage.
  absl::Status CheckNotRelinked(const RepositoryId& id, wal::Lsn at,
                                const objects::ReadPacer& pacer);
  // Whether it is deleted and borrows from a repository that has left the store.
  absl::StatusOr<bool> IsOrphaned(const RepositoryId& id);
  absl::Status MaterializeIfDirty(RepositoryState* state, wal::Lsn at)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(state->latch());
  // Materializes the repository and calls `read` under its latch.
  using Reader = absl::FunctionRef<absl::Status(wal::Lsn lsn, const absl::Status& materialized,
                                                PackFilter is_live)>;
  absl::Status ReadLatched(RepositoryState* state, Reader read);

  storage::FileSystem* const fs_;
  CommittedState* const state_;
  EntryApplier* const applier_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPOSITORY_INSPECTOR_H_
