// Remembers recent conflicts and counts them by key, in bounded memory. A commit without a conflict
// only writes one slot, without a lock. All else happens outside the critical section.
//
// Thread-safe. Mutex: rank kLeaf.
#ifndef REPOTXN_TXN_COMMIT_CONFLICT_LOG_H_
#define REPOTXN_TXN_COMMIT_CONFLICT_LOG_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "locks/check_result.h"
#include "locks/lock_key.h"
#include "locks/verdict.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "txn/state/transaction_record.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class ConflictLog {
 public:
  struct Entry {
    absl::Time time;
    locks::CheckResult result;
    locks::LockKey key;  // Only for Verdict::kConflict.
    TransactionId loser;
    ShortName loser_actor, winner_actor;
    // What the winner wrote that the loser's key covers. The effect is kNone if it is not known.
    locks::LockKey written = {};
    locks::Effect effect = locks::Effect::kNone;
    std::string object = {};  // In hex, if the race was about one object.
    std::map<RepositoryId, std::string> old_paths = {};  // At the loser's snapshot.
    // The entry that the conflict check has named, if the winner is another.
    std::optional<wal::Lsn> checked_lsn = {};
    bool is_write_unknown = false;   // Nothing is known to have written `written`.
    bool is_winner_widened = false;  // `written` stands for many other writes.
    bool is_loser_widened = false;
  };
  struct KeyCount {
    int64_t conflicts = 0;
    absl::Time last_time = absl::InfinitePast();
  };
  using KeyCounts = std::map<locks::LockKey, KeyCount>;

  // The entry `lsn` may win conflicts from now on.
  void NoteReserved(wal::Lsn lsn, const ShortName& actor);
  // Lists and counts a conflict, and fills in the winner's actor. Several calls of a transaction
  // can run into one conflict. Then this only updates its entry, and returns false.
  bool AddOnce(Entry* conflict) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether the actor of entry `lsn` may be forgotten once `newest` is reserved.
  static bool MayHaveLostActor(wal::Lsn lsn, wal::Lsn newest) {
    return newest.value() >= lsn.value() + kActorSlots;
  }

  // Newest first.
  std::vector<Entry> Recent(size_t limit) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Of about the hour before `now`.
  KeyCounts CountsByKey(absl::Time now) const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  static constexpr size_t kActorSlots = 4096;

  // A sequence lock: `actor` is valid if `lsn` has the same value before and after it is read.
  struct ActorSlot {
    std::atomic<uint64_t> lsn{0};
    std::array<std::atomic<uint64_t>, std::tuple_size_v<ShortName::Words>> actor = {};
  };
  struct Window {
    absl::Time start;
    KeyCounts counts;
  };

  // Empty if it is not known.
  ShortName ActorOf(wal::Lsn lsn) const;
  void Append(const Entry& conflict) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Count(const locks::LockKey& key, absl::Time now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  std::vector<ActorSlot> actors_ = std::vector<ActorSlot>(kActorSlots);  // By LSN.
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::vector<Entry> ring_ ABSL_GUARDED_BY(mutex_);
  size_t added_ ABSL_GUARDED_BY(mutex_) = 0;
  std::deque<Window> windows_ ABSL_GUARDED_BY(mutex_);  // Oldest first.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_CONFLICT_LOG_H_
