// Verifies a store while it takes commits. Private to txn/.
//
// The disk can be behind the committed state (symlinks) or ahead of it (directories). So the check
// of the catalogue takes a snapshot, materializes it and reads the disk. It then waits for the
// entries whose directory work it may have seen, and disregards what they have changed.
// RepositoryInspector scans the repositories.
//
// One object serves one call. The arguments must outlive it.
#ifndef REPOTXN_TXN_VERIFY_OPEN_STORE_VERIFIER_H_
#define REPOTXN_TXN_VERIFY_OPEN_STORE_VERIFIER_H_

#include <optional>
#include <set>
#include <string>

#include "services/scan/repository_inspector.h"
#include "services/verify/findings.h"
#include "txn/store.h"
#include "wal/log/replicator.h"

namespace repotxn::txn::verify {

// kInvalidArgument if the options would accept losses in every repository.
absl::Status CheckAcceptsInOnePlace(const VerifyOptions& options);

class OpenStoreVerifier {
 public:
  OpenStoreVerifier(const VerifyOptions& options, Store* store, StoreRoot* root,
                    CommittedState* state, EntryApplier* applier, wal::Replicator* log)
      : options_(options),
        store_(store),
        root_(root),
        fs_(root->file_system()),
        state_(state),
        log_(log),
        inspector_(root, state, applier) {}

  // `only` is the id of options.repository. `low_water_mark` returns the LSN up to which the log
  // is no longer needed.
  absl::StatusOr<VerifyReport> Run(const std::optional<RepositoryId>& only,
                                   absl::FunctionRef<wal::Lsn()> low_water_mark);

 private:
  absl::Status CheckRunning() const;
  absl::Status VerifyEntries(absl::FunctionRef<wal::Lsn()> low_water_mark);
  // Returns the number of repositories, deleted ones included.
  absl::StatusOr<int64_t> VerifyCatalogue();
  // Verifies the repository after its pools, unless it has had its turn as a pool.
  absl::Status VerifyWithPools(const RepositoryId& id);
  absl::Status VerifyRepository(const RepositoryId& id);
  // Accepts what the options name, and tells of it in notes.
  absl::Status Accept(const RepositoryId& id, const std::string& name, Findings& findings);

  const VerifyOptions options_;
  Store* const store_;
  StoreRoot* const root_;
  storage::FileSystem* const fs_;
  CommittedState* const state_;
  wal::Replicator* const log_;
  RepositoryInspector inspector_;
  const objects::ReadPacer pacer_ = [this](int64_t) { return CheckRunning(); };
  Findings findings_;
  std::set<RepositoryId> verified_;
  std::set<RepositoryId> intact_;  // Those of them in which Git found nothing.
};

}  // namespace repotxn::txn::verify

#endif  // REPOTXN_TXN_VERIFY_OPEN_STORE_VERIFIER_H_
