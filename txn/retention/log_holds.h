// Holds: positions after which the log and all of its payload are kept, also across restarts.
//
// A hold is stored as a consumer with a name that no user can give to one. It is not listed and not
// dropped for lagging; its owner moves or removes it. A release that does not know holds takes it
// for a consumer, and drops it when it lags too far. Thread-safe (pure functions).
#ifndef REPOTXN_TXN_RETENTION_LOG_HOLDS_H_
#define REPOTXN_TXN_RETENTION_LOG_HOLDS_H_

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/string_view.h"
#include "txn/packs/hold_rules.h"
#include "wal/log/positions.h"

namespace repotxn::txn {

inline constexpr absl::string_view kArchiveHold = "@archive";
inline constexpr absl::string_view kBackupHoldPrefix = "@backup-";
// The name of the node that copies the store follows.
inline constexpr absl::string_view kCopyHoldPrefix = "@copy-";

inline bool IsLogHoldName(absl::string_view name) { return absl::StartsWith(name, "@"); }

inline bool IsLogHold(const wal::ConsumerPosition& consumer) {
  return IsLogHoldName(consumer.name);
}

// What a hold or an ordinary consumer keeps at least.
inline HoldTerms TermsOf(const wal::ConsumerPosition& consumer) {
  const wal::Lsn since = consumer.dropped ? wal::Lsn::Max() : consumer.acknowledged.lsn;
  if (!IsLogHold(consumer)) return {HoldOwner::kConsumer, HoldStrength::kEntries, since};
  if (consumer.name == kArchiveHold) return {HoldOwner::kArchive, HoldStrength::kPayload, since};
  const bool is_copy = absl::StartsWith(consumer.name, kCopyHoldPrefix);
  return {is_copy ? HoldOwner::kNodeCopy : HoldOwner::kBackup, HoldStrength::kPayload, since};
}

// The lower of `mark` and the oldest hold.
inline wal::Lsn LimitToHolds(wal::Lsn mark, const wal::Positions& positions) {
  for (const wal::ConsumerPosition& consumer : positions.consumers) {
    if (IsLogHold(consumer) && !consumer.dropped) mark = std::min(mark, consumer.acknowledged.lsn);
  }
  return mark;
}

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_RETENTION_LOG_HOLDS_H_
