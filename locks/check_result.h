// What the conflict check decided, and the status that tells a caller. A CheckResult is made inside
// the critical section and so holds no text; DetailOf() adds the text outside.
//
// Thread-compatible.
#ifndef REPOTXN_LOCKS_CHECK_RESULT_H_
#define REPOTXN_LOCKS_CHECK_RESULT_H_

#include <cstdint>

#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "locks/footprint.h"
#include "locks/verdict.h"
#include "storage/id128.h"
#include "wal/lsn.h"

namespace repotxn::locks {

enum class Verdict : uint8_t { kCommit, kConflict, kTooOld };

// Verdict with its evidence. Trivially copyable; no text, no allocation.
struct CheckResult {
  Verdict verdict = Verdict::kCommit;
  ConflictRule rule = ConflictRule::kNone;
  uint32_t lock_index = 0;  // in the footprint that was checked; kConflict only
  wal::Lsn snapshot_lsn;    // mine
  wal::Lsn
      conflicting_lsn;  // the other's newest write; kTooOld: the oldest LSN that can be checked
  TransactionId conflicting_transaction;  // zero when kTooOld

  bool ok() const { return verdict == Verdict::kCommit; }
};

// Evidence of `result` with the text of the key. `footprint` is the one that was checked.
ConflictDetail DetailOf(const CheckResult& result, const Footprint& footprint);

// Address of the payload in the status.
inline constexpr absl::string_view kConflictPayloadUrl = "repotxn/conflict";

// OK for kCommit; else kAborted with the detail as payload.
absl::Status ToStatus(const CheckResult& result, const Footprint& footprint);
absl::Status ToStatus(const ConflictDetail& detail);

}  // namespace repotxn::locks

#endif  // REPOTXN_LOCKS_CHECK_RESULT_H_
