// Marks an error as the doing of a concurrent commit.
//
// The code that notices a race only records what it knows. If the status then leaves a call of a
// transaction, txn/commit/conflict_reporter.h takes the mark off, finds the winner and counts the
// conflict. An abort that the library handles by itself thus costs nothing more. Thread-safe.
#ifndef REPOTXN_TXN_FORMAT_LOST_RACE_H_
#define REPOTXN_TXN_FORMAT_LOST_RACE_H_

#include <optional>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "locks/lock_key.h"
#include "locks/verdict.h"
#include "storage/id128.h"
#include "wal/lsn.h"

namespace repotxn::txn {

inline constexpr absl::string_view kLostRacePayload = "repotxn/race";

struct LostRace {
  locks::ConflictRule rule = locks::ConflictRule::kNone;
  locks::LockKey key;  // What the loser relied on. A client may be told.
  // What the winner wrote, or a range that holds it. It can lie in another repository.
  locks::LockKey written = key;
  wal::Lsn winner = {};            // Zero stands for the newest commit that wrote `written`.
  bool is_winner_unknown = false;  // That newest commit may be a bystander.
  bool is_widened = false;  // The loser had so many locks that `key` may stand for some of them.
};

absl::Status WithLostRace(absl::Status error, const LostRace& race);
// Removes the mark from `status`. Returns nothing if it has none.
std::optional<LostRace> TakeLostRace(absl::Status* status);

// These return kAborted with `message` and the mark of a frequent race.
absl::Status LostToPurge(absl::string_view message, const RepositoryId& id);
// An empty `pack` stands for any pack of the repository.
absl::Status LostToPackChange(absl::string_view message, const RepositoryId& id,
                              absl::string_view pack = "");

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_FORMAT_LOST_RACE_H_
