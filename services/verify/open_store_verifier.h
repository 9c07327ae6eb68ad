// Verifies a store while it takes commits. Private to txn/.
//
// The disk can be behind the committed state (refs, symlinks) or ahead of it (directories, packs,
// alternates). So each check takes a snapshot, materializes it and reads the disk. It then waits
// for the entries whose directory work it may have seen, and disregards what they have changed.
// Git reads a private copy of each repository, made of hard links, which no commit can disturb.
//
// One object serves one call. The arguments must outlive it.
#ifndef REPOTXN_TXN_VERIFY_OPEN_STORE_VERIFIER_H_
#define REPOTXN_TXN_VERIFY_OPEN_STORE_VERIFIER_H_

#include <optional>
#include <string>
#include <vector>

#include "services/verify/findings.h"
#include "txn/apply/deferred_work.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"
#include "txn/store.h"
#include "wal/log/replicator.h"

namespace repotxn::txn::verify {

class OpenStoreVerifier {
 public:
  OpenStoreVerifier(const VerifyOptions& options, Store* store, StoreRoot* root,
                    CommittedState* state, SnapshotMaker* snapshots, const DeferredWork* deferred,
                    wal::Replicator* log)
      : options_(options),
        store_(store),
        root_(root),
        fs_(root->file_system()),
        state_(state),
        snapshots_(snapshots),
        deferred_(deferred),
        log_(log) {}

  // `only` is the id of options.repository. `low_water_mark` returns the LSN up to which the log
  // is no longer needed.
  absl::StatusOr<VerifyReport> Run(const std::optional<RepositoryId>& only,
                                   absl::FunctionRef<wal::Lsn()> low_water_mark);

 private:
  struct Copy {
    Findings findings;
    std::optional<std::string> listing;  // The refs. Unset if the copy is incomplete.
    bool is_outdated = false;            // A link or a purge interfered: try again.
  };

  absl::Status CheckRunning() const;
  absl::Status AwaitDirectoryWork();
  absl::Status VerifyEntries(absl::FunctionRef<wal::Lsn()> low_water_mark);
  absl::Status VerifyCatalogue();
  absl::Status VerifyRepository(const RepositoryId& id);
  // Checks the repository's files and links them, with all objects it can read, into `target`.
  absl::StatusOr<Copy> MakeCopy(const RepositoryInfo& info, const RepositoryRow& row,
                                const storage::StorePath& target);
  absl::Status CompareAlternates(const RepositoryId& id, wal::Lsn at, Findings& findings);
  absl::Status LinkObjects(const RepositoryId& id, ObjectFormat format, wal::Lsn at,
                           const storage::StorePath& target);

  const VerifyOptions options_;
  Store* const store_;
  StoreRoot* const root_;
  storage::FileSystem* const fs_;
  CommittedState* const state_;
  SnapshotMaker* const snapshots_;
  const DeferredWork* const deferred_;
  wal::Replicator* const log_;
  Findings findings_;
};

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_OPEN_STORE_VERIFIER_H_
