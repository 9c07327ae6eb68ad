// Waits out slow writes before a planned hand-over, while other writes continue.
//
// A hand-over needs a moment with no write in progress. WriteGate makes one among short writes. If
// a slow write is running, this waits in rounds, each until the writes that were running at its
// start have ended. New slow writes could prolong that for ever, so the third round holds back new
// writes that have the key of a slow one, and the fourth all new writes. Neither holds them for
// longer than twice the slowest write that has ended meanwhile. Then the cycle repeats.
//
// Thread-safe.
#ifndef REPOTXN_CLUSTER_WRITE_DRAIN_H_
#define REPOTXN_CLUSTER_WRITE_DRAIN_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"

namespace repotxn::cluster {

class WriteDrain {
 public:
  // Called several times a second during a wait. An error ends the wait with that error.
  using KeepWaiting = absl::FunctionRef<absl::Status()>;

  // A write that has run for `slow_after` is slow.
  explicit WriteDrain(absl::Duration slow_after = absl::Seconds(1)) : slow_after_(slow_after) {}

  // Waits while such writes are held back. Writes with the same key are expected to take equally
  // long. Pass the result to Leave().
  uint64_t Enter(absl::string_view key) ABSL_LOCKS_EXCLUDED(mutex_);
  void Leave(uint64_t ticket) ABSL_LOCKS_EXCLUDED(mutex_);

  // Calls `attempt` whenever no slow write is running, until it returns true. Concurrent calls take
  // turns. Errors: that of `keep_waiting`; kUnavailable after Interrupt().
  absl::Status Run(KeepWaiting keep_waiting, absl::FunctionRef<bool()> attempt)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether Run() is in progress.
  bool is_running() const ABSL_LOCKS_EXCLUDED(mutex_);
  // For `attempt`: how long new writes have been held back in the current round.
  absl::Duration longest_hold() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Ends all calls of Run() and waits for them.
  void Interrupt() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  enum class Hold : uint8_t { kNothing, kSlowKeys, kEverything };
  struct Write {
    std::string key;
    absl::Duration begun;
  };

  absl::Status RunRounds(KeepWaiting keep_waiting, absl::FunctionRef<bool()> attempt)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // `is_over` is called with the mutex held, `keep_waiting` without it.
  absl::Status Await(KeepWaiting keep_waiting, absl::FunctionRef<bool()> is_over)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Adds the keys of running slow writes to slow_keys_, and returns whether there are any.
  bool NoteSlowWrites() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const absl::Duration slow_after_;
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  std::map<uint64_t, Write> writes_ ABSL_GUARDED_BY(mutex_);  // By ticket, so the oldest is first.
  uint64_t next_ticket_ ABSL_GUARDED_BY(mutex_) = 0;
  int runs_ ABSL_GUARDED_BY(mutex_) = 0;
  int interrupts_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_turn_taken_ ABSL_GUARDED_BY(mutex_) = false;
  // Of the call of Run() whose turn it is.
  Hold hold_ ABSL_GUARDED_BY(mutex_) = Hold::kNothing;
  absl::Duration hold_begun_ ABSL_GUARDED_BY(mutex_);
  absl::Duration hold_until_ ABSL_GUARDED_BY(mutex_);
  absl::Duration slowest_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> slow_keys_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::cluster

#endif  // REPOTXN_CLUSTER_WRITE_DRAIN_H_
