// Directory work of durable entries that has failed and is retried later. Private to txn/.
//
// Such an entry is published like any other. The repositories that it touches are set aside, and
// later work on their directories queues behind it. The applied position stays below the entry, so
// its payload is kept and recovery repeats the work.
//
// Thread-safe. The arguments of the constructor must outlive the object.
#ifndef REPOTXN_TXN_DEFERRED_WORK_H_
#define REPOTXN_TXN_DEFERRED_WORK_H_

#include <atomic>
#include <functional>
#include <map>
#include <set>

#include "storage/clock.h"
#include "txn/apply/materializer.h"
#include "txn/format/entry_effects.h"
#include "txn/state/repository_table.h"

namespace repotxn::txn {

class DeferredWork {
 public:
  using Work = std::function<absl::Status(const EntryEffects&, const TransactionId&, wal::Lsn)>;

  // `work` is idempotent.
  DeferredWork(RepositoryTable* repositories, storage::Clock* clock, Work work)
      : repositories_(repositories), clock_(clock), work_(std::move(work)) {}

  // Does the work of an entry now, or defers it. Its existing repositories must be open.
  void DoOrDefer(const EntryEffects& effects, const TransactionId& id, wal::Lsn lsn);
  // Returns the error of the first entry that remains deferred.
  absl::Status Retry(Materializer::Try which);

  bool empty() const { return is_empty_.load(); }
  bool Concerns(const RepositoryId& id) const;
  // Changes whenever work is deferred or completed.
  uint64_t generation() const { return generation_.load(); }
  // The newest entry whose directory work has begun. It may not be published yet.
  wal::Lsn newest_started() const { return wal::Lsn(newest_started_.load()); }

 private:
  struct Entry {
    TransactionId id;
    EntryEffects effects;
    absl::Status failure;
    absl::Duration delay = absl::Milliseconds(200);
    absl::Duration retry_at = absl::ZeroDuration();
  };

  void Defer(wal::Lsn lsn, Entry entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void NoteFailure(Entry& entry);
  void DropWorkOfPurged(const EntryEffects& purge) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  RepositoryTable* const repositories_;
  storage::Clock* const clock_;
  const Work work_;
  std::atomic<bool> is_empty_{true};
  std::atomic<uint64_t> generation_{0};
  std::atomic<uint64_t> newest_started_{0};

  mutable storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  std::map<wal::Lsn, Entry> entries_ ABSL_GUARDED_BY(mutex_);
  std::set<RepositoryId> blocked_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_DEFERRED_WORK_H_
