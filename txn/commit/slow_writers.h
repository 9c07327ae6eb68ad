// What locks/intent_queue.h needs so that faster writers do not starve a slow transaction.
//
// Writers wait only briefly for a turn, because its holder may hang. A transaction whose last
// attempt was slow therefore says how long it will need, and the others wait that much longer. Each
// of its losses is expensive, so it also stands in more lines than a fast one.
#ifndef REPOTXN_TXN_COMMIT_SLOW_WRITERS_H_
#define REPOTXN_TXN_COMMIT_SLOW_WRITERS_H_

#include <atomic>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_map.h"
#include "absl/time/time.h"
#include "locks/footprint.h"
#include "locks/intent_queue.h"
#include "storage/base/sync.h"

namespace repotxn::txn {

using Claims = std::vector<locks::IntentQueue::Claim>;

// Whether an attempt of this length makes a slow writer. Nobody is kept waiting for a very long
// one.
bool IsSlowAttempt(absl::Duration length);

// Adds the line in which a slow writer protects `key`, if there is one. Besides those of
// IntentQueue::LineFor(), each partition's keys and the catalogue have a line for ranges.
void AddSlowWritersLine(const locks::LockKey& key, Claims* claims);
// The lines for ranges that the writes of `footprint` pass, in the form of
// IntentQueue::Contended().
locks::Footprint RangeLinesPassedBy(const locks::Footprint& footprint);

// The slow writers that stand in line or have their turn. Thread-safe.
class SlowWriters {
 public:
  // Lists a writer, whose last attempt took `length`, for as long as it exists.
  class Notice {
   public:
    Notice(SlowWriters* writers, const Claims& claims, absl::Duration length);
    ~Notice();
    Notice(const Notice&) = delete;
    Notice& operator=(const Notice&) = delete;

   private:
    SlowWriters* const writers_;
    std::vector<locks::LockKey> keys_;  // each once
    const absl::Duration allowance_;
  };

  bool empty() const { return count_.load() == 0; }
  // How long the listed writers may occupy these lines. Zero if none stands in them.
  absl::Duration TimeNeededIn(const Claims& claims) const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  std::atomic<int> count_{0};
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  absl::btree_map<locks::LockKey, absl::Duration> needed_ ABSL_GUARDED_BY(mutex_);  // none is zero
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_SLOW_WRITERS_H_
