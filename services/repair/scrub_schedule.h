// Decides when the background scrubs which repository: private to txn/.
//
// No I/O and no clock; times are monotonic. Thread-compatible.
#ifndef REPOTXN_TXN_SCRUB_SCHEDULE_H_
#define REPOTXN_TXN_SCRUB_SCHEDULE_H_

#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/time/time.h"
#include "storage/id128.h"

namespace repotxn::txn {

// What a check counts for when the pause after it is chosen. `elapsed` excludes waits for the rate
// limit. On a busy machine most of it is spent waiting for a processor, which costs nothing, so
// only a fraction counts; that fraction still limits a check that waits for a slow disk.
absl::Duration ScrubCost(absl::Duration elapsed, absl::Duration cpu_time);

// Spreads a pass over the interval. Repository ids are uniformly random, so a cursor that moves
// through the id space at constant speed does even work without counting or listing repositories.
class ScrubPass {
 public:
  // Disks are most often damaged while a server is down. After a start this many repositories are
  // due at once, which covers a small store and lets a server that restarts often make progress.
  static constexpr int kInitialRepositories = 100;

  ScrubPass(absl::Duration interval, const RepositoryId& cursor, absl::Duration start)
      : interval_(interval), first_cursor_(cursor), cursor_(cursor), reached_at_(start) {}

  const RepositoryId& cursor() const { return cursor_; }
  // `next` is the repository after the cursor, or nothing at the end of the pass.
  absl::Duration DueAt(const std::optional<RepositoryId>& next) const;
  void Advance(const std::optional<RepositoryId>& next);

 private:
  bool IsInitial(const std::optional<RepositoryId>& next) const;

  const absl::Duration interval_;
  const RepositoryId first_cursor_;
  RepositoryId cursor_;
  absl::Duration reached_at_;
  int initial_left_ = kInitialRepositories;
  bool has_wrapped_ = false;
};

// Repositories that are scrubbed out of turn.
class ScrubQueue {
 public:
  // The bound does not apply to damaged repositories.
  static constexpr size_t kEntriesMax = 1024;

  // In ascending order of precedence.
  enum class Reason : uint8_t {
    kCoolingDown,  // Nothing to do; delays the next suspicion.
    kUncompared,
    kSuspected,
    kDamaged,
  };
  struct Task {
    RepositoryId id;
    Reason reason = Reason::kSuspected;
    int attempts = 0;
  };

  // If the repository is queued already, it keeps its time and gets the stronger reason. Newly
  // found damage replaces the time too.
  void Add(const Task& task, absl::Duration due);
  // Queues the next attempt after one that took `cost`, with exponential backoff.
  void Retry(Task task, absl::Duration now, absl::Duration cost);
  // After a false alarm. Clients can make fetches fail, and must not keep the disk busy that way.
  void CoolDown(const RepositoryId& id, absl::Duration now, absl::Duration cost);

  absl::Duration NextDue() const;
  std::optional<Task> TakeDue(absl::Duration now);

 private:
  // Like Add(), but also moves an entry that came while the repository was being scrubbed.
  void Postpone(const Task& task, absl::Duration due);

  std::map<RepositoryId, std::pair<Task, absl::Duration>> tasks_;
  std::set<std::pair<absl::Duration, RepositoryId>> order_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SCRUB_SCHEDULE_H_
