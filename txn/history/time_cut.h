// Finds out whether a time names one place in the log. Times need not grow with LSNs, and the log
// cannot tell a clock that was ahead from one that then fell behind. Not thread-safe.
#ifndef REPOTXN_TXN_HISTORY_TIME_CUT_H_
#define REPOTXN_TXN_HISTORY_TIME_CUT_H_

#include <algorithm>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "wal/lsn.h"

namespace repotxn::txn {

// An entry whose time is further than this from the clock gets a new one before it gets its LSN.
// Only the writer can tell a delay from a clock that went back.
inline constexpr absl::Duration kEntryTimeErrorMax = absl::Seconds(4);
// That is costly for a large entry, which keeps its time unless an earlier entry is later by more
// than this.
inline constexpr absl::Duration kEntryOvertakenMax = absl::Seconds(9);

class TimeCut {
 public:
  explicit TimeCut(absl::Time wanted) : wanted_(wanted) {}

  // Takes the entries in any order.
  void Add(wal::Lsn lsn, absl::Time time) {
    if (time > wanted_) first_later_ = std::min(first_later_, lsn);
    if (time > wanted_ + kDisorderMax) first_much_later_ = std::min(first_much_later_, lsn);
    if (time <= wanted_) last_earlier_ = std::max(last_earlier_, lsn);
    if (time < wanted_ - kDisorderMax) last_much_earlier_ = std::max(last_much_earlier_, lsn);
  }

  // This entry and all after it were committed after the time. Lsn::Max() if there is none.
  wal::Lsn first_later() const { return first_later_; }

  // kFailedPrecondition, with the LSNs to choose from, if the clock went back across the time.
  absl::Status CheckIsUnique() const {
    if (last_earlier_ < first_much_later_ && last_much_earlier_ < first_later_) {
      return absl::OkStatus();
    }
    return absl::FailedPreconditionError(absl::StrCat(
        "the time is ambiguous, because the server's clock went back across it: choose LSN ",
        first_later_.Previous().value(), ", which precedes the first later time, or LSN ",
        last_earlier_.value(), ", the last with an earlier time"));
  }

 private:
  // Concurrent commits read the clock before they get their LSNs.
  static constexpr absl::Duration kDisorderMax = absl::Seconds(10);
  static_assert(absl::Seconds(5) > kEntryTimeErrorMax, "Two entries can err in opposite ways.");
  static_assert(kDisorderMax > kEntryOvertakenMax);

  const absl::Time wanted_;
  wal::Lsn first_later_ = wal::Lsn::Max(), first_much_later_ = wal::Lsn::Max();
  wal::Lsn last_earlier_ = wal::Lsn::Zero(), last_much_earlier_ = wal::Lsn::Zero();
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_HISTORY_TIME_CUT_H_
