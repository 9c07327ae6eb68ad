// The record of a repository's last repack, which saves the next one after a restart, a failover or
// a restore. The times of packs cannot tell this, because a repack may keep every pack.
//
// It is a key beside the records of the packs (txn/staging/delta_records.h), and like them only a
// hint. It holds a digest of the refs, packs and files that the repack has left, and counts as
// absent once they differ. Losing it, or a release that ignores it, therefore costs one repack.
//
// Thread-safe.
#ifndef REPOTXN_SERVICES_HOUSEKEEPING_REPACK_RECORD_H_
#define REPOTXN_SERVICES_HOUSEKEEPING_REPACK_RECORD_H_

#include <optional>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "storage/wait_limit.h"
#include "txn/calls/transaction_manager.h"
#include "txn/housekeeping_status.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

struct RepackRecord {
  absl::Time started_at;
  bool had_borrowers = false;
};

// Commits the record of a successful repack, which has seen the refs up to `seen`. Writes nothing
// if the repository has no inventory, has changed meanwhile, or has a current record that is
// younger than the interval of repacks. Errors: those of a commit.
absl::Status RecordRepack(TransactionManager& transactions, const RepositoryId& id, wal::Lsn seen,
                          const TaskResult& result, const storage::WaitLimit& limit);

// Nothing unless the recorded repack began after `after`, and the repository is as it left it.
std::optional<RepackRecord> FindCurrentRepack(CommittedState& state, const RepositoryId& id,
                                              wal::PartitionId partition, absl::Time after);

}  // namespace repotxn::txn

#endif  // REPOTXN_SERVICES_HOUSEKEEPING_REPACK_RECORD_H_
