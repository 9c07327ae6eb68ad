// Deletes the expired rows of the ref history, in a daily pass that is spread over many calls.
//
// Only the oldest rows of a repository go, up to the first one with a change that has not expired.
// A clock that was set back for a while therefore leaves no hole. A marker takes their place, so
// that a restore knows where the history ends.
//
// Thread-compatible. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_HISTORY_HISTORY_EXPIRY_H_
#define REPOTXN_TXN_HISTORY_HISTORY_EXPIRY_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/id128.h"
#include "txn/history/history_table.h"
#include "txn/state/committed_state.h"

namespace repotxn::txn {

class HistoryExpiry {
 public:
  HistoryExpiry(CommittedState* state, const HistoryTable* table);

  // Does the next step of the pass, if one is due. Must not run during HistoryTable::WriteSealed().
  absl::Status ExpireIfDue();

 private:
  // The expired rows that end what has been read of one repository.
  struct Run {
    RepositoryId id;
    std::vector<std::string> keys;
    HistoryRow marker;
    bool is_only_marker = false;
  };

  absl::Status Step();
  // Moves the run to `finished` when the row belongs to the next repository.
  void ReadRow(absl::string_view key, absl::string_view value, absl::Time expired_before,
               std::vector<Run>* finished);
  absl::Status Delete(const std::vector<Run>& runs);

  CommittedState* const state_;
  const HistoryTable* const table_;
  absl::Duration due_at_;  // on the monotonic clock
  std::string next_key_{kHistoryRowPrefix};
  Run run_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_HISTORY_HISTORY_EXPIRY_H_
