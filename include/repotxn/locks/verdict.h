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

// What the winner did to something that the loser relied on. If several rules apply, one is reported. The values are
// stored in payloads, so they never change.
// Making a repository read-only shows as kEntryWritten or kAncestorRemoved.
enum class ConflictRule : uint8_t {
  kNone = 0,
  kTooOld = 1,              // The store no longer has the history back to the loser's snapshot.
  kEntryWritten = 2,        // It changed a file, directory or repository path, or the repository's links.
  kChildrenWritten = 3,     // It changed a direct child of a directory or group that the loser listed or removed.
  kSubtreeWritten = 4,      // It changed a repository that the loser deleted, moved or read as a whole.
  kAncestorRemoved = 5,     // It deleted or moved a repository, directory or group that the loser used.
  kRefWritten = 6,          // It changed a ref that the loser read or updated.
  kRefPrefixWritten = 7,    // It changed a ref with a prefix that the loser listed.
  kRefAbove = 8,            // It created `a`, and the loser `a/b`.
  kRefBelow = 9,            // It created `a/b/c`, and the loser `a/b`.
  kKeyWritten = 10,         // It wrote a key that the loser read.
  kKeyRangeWritten = 11,    // It wrote a key in a range that the loser scanned.
  kLinkWritten = 12,        // It linked or unlinked a member of a pool that the loser deleted or listed.
  kRequestUsed = 13,        // It used the same request id.
  kObjectRemoved = 14,      // It pruned an object that the loser used.
  kObjectUsed = 15,         // It began to use an object that the loser pruned, possibly in a fork.
};

// The message of a rule: constant, lower case. Unknown values give the text of kNone.
absl::string_view ConflictRuleText(ConflictRule rule);

// What the caller is told.
struct ConflictDetail {
  ConflictRule rule = ConflictRule::kNone;
  std::string key;                    // What the loser relied on, as text. Empty for kTooOld.
  wal::Lsn snapshot_lsn;              // The snapshot of the loser.
  // A snapshot from this LSN on includes the winner. To retry without Store::Run(), pass it as BeginOptions::at_least.
  wal::Lsn conflicting_lsn;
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
