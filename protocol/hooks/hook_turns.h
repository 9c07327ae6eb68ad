// Lets the hooks of concurrent pushes to one repository take turns, if those hooks write.
//
// Hooks work in copies, so two that write the same ref or file at once would conflict, and a hook
// cannot be run again. Turns only make that rare: correctness does not depend on them, and every
// wait is bounded, because a hook may be slow or may itself push to its repository.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_HOOK_TURNS_H_
#define REPOTXN_PROTOCOL_HOOK_TURNS_H_

#include <array>
#include <cstdint>
#include <deque>
#include <map>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "storage/wait_limit.h"

namespace repotxn::protocol {

class HookTurns {
 public:
  enum class Phase : uint8_t { kBeforeCommit, kAfterCommit };

  // Lasts from before the copy is made until its writes are committed.
  class Turn {
   public:
    // Waits for the turn, at most until `deadline` or `cancellation`. `turns` must outlive it.
    Turn(HookTurns* turns, const RepositoryId& id, Phase phase, absl::Time deadline,
         const storage::CancellationToken& cancellation = {});
    ~Turn();
    Turn(const Turn&) = delete;
    Turn& operator=(const Turn&) = delete;

    // Hooks that have run without ever writing take no turns.
    void NoteRun(bool has_written);
    bool was_needed() const { return was_needed_; }

   private:
    HookTurns* const turns_;
    const RepositoryId id_;
    const Phase phase_;
    bool was_needed_ = true;
  };

 private:
  enum class Habit : uint8_t { kUnknown, kReads, kWrites };
  struct Line {
    std::array<Habit, 2> habits = {};  // By Phase.
    std::deque<const Turn*> turns;     // The first one is the holder.
    absl::Duration held_since;         // Monotonic.
  };

  static void Leave(const Turn* turn, Line* line);

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  std::map<RepositoryId, Line> lines_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_HOOK_TURNS_H_
