// Why a transaction lost to another. Its status is kAborted ("begin a new transaction"), and carries the detail.
//
// Thread-compatible.
#ifndef REPOTXN_LOCKS_VERDICT_H_
#define REPOTXN_LOCKS_VERDICT_H_

#include <cstdint>
#include <optional>
#include <string>

#include "../storage/id128.h"
#include "../storage/printed.h"
#include "../wal/lsn.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace repotxn::locks {

// Why two transactions meet. Values stand in payloads; never renumbered.
enum class ConflictRule : uint8_t {
  kNone = 0,
  kTooOld = 1,              // the history no longer reaches back to the snapshot
  kEntryWritten = 2,        // file, directory or repository path written, removed or ensured
  kChildrenWritten = 3,     // something directly inside a listed directory was written
  kSubtreeWritten = 4,      // something inside a subtree of mine was written
  kAncestorRemoved = 5,     // a subtree that holds my key was removed or moved, or a directory on my way changed
  kRefWritten = 6,
  kRefPrefixWritten = 7,    // a ref under a listed prefix was written
  kRefAbove = 8,            // D/F: a ref now exists at a prefix of the name that I create
  kRefBelow = 9,            // D/F: a ref now exists below the name that I create
  kKeyWritten = 10,
  kKeyRangeWritten = 11,
  kLinkWritten = 12,
  kRequestUsed = 13,
  kObjectRemoved = 14,      // an object that I use was pruned
  kObjectUsed = 15,         // an object that I would prune is in use again
};

// The message of a rule: constant, lower case. Unknown values give the text of kNone.
absl::string_view ConflictRuleText(ConflictRule rule);

// What the caller is told.
struct ConflictDetail {
  ConflictRule rule = ConflictRule::kNone;
  std::string key;                    // LockKey::ToString() of my key; empty when too old
  wal::Lsn snapshot_lsn;
  wal::Lsn conflicting_lsn;           // A snapshot from this LSN on includes the winner.
  TransactionId conflicting_transaction;  // Zero if the winner is no longer known.

  // All fields in one line. The message of the status has paths and actors as well.
  std::string ToString() const;
  friend std::ostream& operator<<(std::ostream& out, repotxn::internal::Printed<ConflictDetail> detail) {
    return out << detail.value.ToString();
  }
  absl::string_view rule_text() const { return ConflictRuleText(rule); }
  friend bool operator==(const ConflictDetail&, const ConflictDetail&) = default;
};

// The detail of a conflict, or nothing if `status` has another cause.
std::optional<ConflictDetail> ConflictDetailOf(const absl::Status& status);

}  // namespace repotxn::locks

#endif  // REPOTXN_LOCKS_VERDICT_H_
