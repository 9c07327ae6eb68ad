// Completes an error that a concurrent commit has caused (txn/format/lost_race.h): finds the
// winner, counts and lists the conflict, and words it. Only an abort gets a ConflictDetail, because
// callers take that for the advice to retry.
//
// Thread-safe. The caller holds no mutex. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_COMMIT_CONFLICT_REPORTER_H_
#define REPOTXN_TXN_COMMIT_CONFLICT_REPORTER_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/commit/conflict_log.h"
#include "txn/format/lost_race.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

class ConflictReporter {
 public:
  struct Loser {
    TransactionId id;
    ShortName actor;
    wal::Lsn first_snapshot;
    // The snapshot that it holds during the call, or Lsn::Max() if it holds none.
    wal::Lsn snapshot = wal::Lsn::Max();
  };

  ConflictReporter(CommittedState* state, CommitPipeline* pipeline)
      : state_(state), pipeline_(pipeline) {}

  // Gathers the evidence that goes away with the loser's snapshot, but formats nothing. Returns
  // nothing, and leaves `status` alone, unless that has the mark of a lost race.
  std::optional<ConflictLog::Entry> Record(const Loser& loser, absl::Status* status);
  // Appends Describe() to the message, for the host alone. It reads the log if the winner is too
  // old to be known from memory.
  absl::Status Explain(const absl::Status& status, ConflictLog::Entry conflict);

  // What was lost, where and to whom.
  std::string Describe(const ConflictLog::Entry& conflict);
  // The present path of a repository, or else its id.
  std::string NameOf(const RepositoryId& id);

 private:
  std::optional<RepositoryRow> FindRow(const RepositoryId& id, wal::Lsn at);
  // The same, but it also sees entries that are still being synced.
  std::optional<RepositoryRow> FindReservedRow(const RepositoryId& id, wal::Lsn at);
  bool WasMovedAt(const RepositoryId& id, wal::Lsn lsn);
  void FindWinner(const LostRace& race, const Loser& loser, ConflictLog::Entry* conflict);
  void ReadWinnerFromLog(ConflictLog::Entry* conflict);

  CommittedState* const state_;
  CommitPipeline* const pipeline_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_CONFLICT_REPORTER_H_
