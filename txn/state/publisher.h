// Publication in LSN order: what makes a durable entry visible, and the only thing that advances the committed LSN.
//
// An entry is published when it is durable, its directory work is done, and every entry before it has been published.
// The log's leader publishes a whole group at once, before anybody of it is woken; an entry with directory work is
// published by whoever completes the gap-free prefix. Answers go out only afterwards [hard case A14].
//
// Invariants
//   I1  Entries are published in the order of their LSNs, each once, without gaps.
//   I2  committed_lsn covers an LSN only after its versions are in the overlay.
//   I3  After Fail() nothing more is published.
//
// Thread-safe. Mutex: rank kPublish. Register() takes none, so that it may be called in the critical section.
#ifndef REPOTXN_TXN_PUBLISHER_H_
#define REPOTXN_TXN_PUBLISHER_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "locks/footprint.h"
#include "storage/base/sync.h"
#include "storage/wait_limit.h"
#include "txn/format/entry_effects.h"
#include "txn/outcome.h"
#include "txn/state/transaction_record.h"
#include "wal/format/entry_codec.h"
#include "wal/log/log_queue.h"
#include "wal/lsn.h"

namespace repotxn::txn {

struct Partition;
class RepositoryState;

// A transaction on its way through the pipeline.
struct PendingCommit {
  // What one partition has to check and to remember.
  struct Part {
    Partition* partition = nullptr;
    locks::Footprint footprint;
    std::shared_ptr<Partition> pin = nullptr;  // keeps `partition` in its table
  };
  // Names that a packing moves into packed-refs, sorted: those written since the snapshot are dropped.
  struct Packing {
    RepositoryId id;
    Partition* partition = nullptr;
    std::vector<std::string> names;
  };

  // A repository whose objects it relies on.
  struct ObjectUse {
    Partition* partition = nullptr;
    locks::LockKey removals;
    std::shared_ptr<const RepositoryState> repository;
  };

  TransactionId id;
  wal::Lsn snapshot_lsn;
  storage::WaitLimit limit;
  bool is_of_store = false;  // housekeeping: stands in no queue
  ShortName actor;           // for reports of conflicts
  std::optional<absl::Duration> begun_at;  // monotonic; by default its first admission
  // Called once when the outcome of a detached commit is known; by any thread, with nothing held.
  std::function<void(const CommitResult&)> settle;
  // Called after `settle`, once the commit is destroyed and its admission released.
  std::function<void(const CommitResult&)> report;
  std::vector<Part> parts;  // sorted by partition id
  std::vector<Packing> packings;
  // Looks at objects, taken outside (txn/staging/object_looks.h): none of `object_uses` may have lost objects after `objects_checked`,
  // and nothing of `watched`, whose partitions are among those of `parts`, may have been written after `watched_since`.
  std::vector<ObjectUse> object_uses;
  wal::Lsn objects_checked;
  std::vector<Part> watched;
  wal::Lsn watched_since;
  wal::PreparedEntry prepared;
  EntryEffects effects;

  bool are_looks_outdated() const { return looks_outdated_by > wal::Lsn::Zero(); }

  // Filled by the pipeline.
  std::optional<locks::LockKey> lost_on;  // my key that met a newer commit, after a conflict
  wal::Lsn looks_outdated_by;             // not committed: this write came after a look, which has to be taken again
  std::vector<wal::DroppedRef> dropped;
  wal::LogQueue::Ticket ticket;
  std::atomic<bool> is_ready{false};  // effects are final, and no directory work is left
  // The publisher's last access: whoever sees it set may destroy the commit.
  std::atomic<bool> is_published{false};
  storage::CondVar published;
  absl::Duration detached_at;
  // A thread has taken on step 4. Guarded by the committer's detached_mutex_.
  bool is_being_advanced = false;
  // If set, it is called in place of `report`, and gets the commit, which by then holds nothing but memory.
  std::function<void(std::unique_ptr<PendingCommit>, const CommitResult&)> hand_back;
};

class Publisher {
 public:
  // Entries that may be between reservation and publication. A power of two; admission keeps below it.
  static constexpr uint64_t kInFlightMax = 1 << 16;

  // `publish` puts the versions of an entry into the overlay; it is called under the mutex, in LSN order.
  // `capacity` is a power of two above the number of commits that can be in flight.
  Publisher(const wal::LogPosition& committed, std::function<void(PendingCommit&)> publish,
            uint64_t capacity = kInFlightMax);

  // Makes a reserved entry known. In the critical section: one store, nothing else.
  void Register(PendingCommit* commit);
  // What the newest entry up to `last` that is reserved, but not published yet, writes to the row `key`. For messages alone,
  // because that entry may still fail.
  std::optional<std::string> FindPendingRow(absl::string_view key, wal::Lsn last) ABSL_LOCKS_EXCLUDED(mutex_);
  // Everything up to `lsn` is durable. Publishes what can be.
  void OnDurable(wal::Lsn lsn) ABSL_LOCKS_EXCLUDED(mutex_);
  // Tells that the directory work of a durable entry is done, and waits until it is published. False: Fail() came
  // first; the entry is durable and not visible.
  bool AwaitPublished(PendingCommit* commit) ABSL_LOCKS_EXCLUDED(mutex_);
  // The first half of it: never waits.
  void MarkReady(PendingCommit* commit) ABSL_LOCKS_EXCLUDED(mutex_);
  // Publishes what can be, and returns whether AwaitPublished() would now return at once.
  bool TryPublish(const PendingCommit& commit) ABSL_LOCKS_EXCLUDED(mutex_);
  // Waits until `lsn` is committed, the log or the publisher failed, or the limit came. Returns whether it is committed.
  bool AwaitCommitted(wal::Lsn lsn, const storage::WaitLimit& limit) ABSL_LOCKS_EXCLUDED(mutex_);
  // For readers of the log. Waits until `lsn` is committed, somebody calls WakeWaiters(), or `timeout` passed; not at all
  // when `stop` is set, which is set before WakeWaiters() is called. May wake for nothing: look again.
  enum class Wake : uint8_t { kChanged, kTimedOut, kFailed };
  Wake AwaitChange(wal::Lsn lsn, absl::Duration timeout, const std::atomic<bool>& stop)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void WakeWaiters() ABSL_LOCKS_EXCLUDED(mutex_);
  // An entry that another node committed: `publish` puts its versions into the overlay, under the mutex. It is the next one,
  // and no commit of this node is under way.
  void PublishFollowed(const wal::LogPosition& position, absl::FunctionRef<void()> publish) ABSL_LOCKS_EXCLUDED(mutex_);
  // Forgets the commits that a log which is not owned any more took down with it; the next ones come behind the committed LSN.
  void BeginAnew() ABSL_LOCKS_EXCLUDED(mutex_);
  // The log takes nothing more: whoever waits for an LSN beyond it gives up. What is durable is still published.
  void NoteLogFailed() ABSL_LOCKS_EXCLUDED(mutex_);
  // Stops for ever and wakes all waiters.
  void Fail() ABSL_LOCKS_EXCLUDED(mutex_);

  wal::Lsn committed_lsn() const { return wal::Lsn(committed_lsn_.load(std::memory_order_acquire)); }
  const std::atomic<uint64_t>* committed_lsn_cell() const { return &committed_lsn_; }
  // The committed LSN with its chain.
  wal::LogPosition committed_position() const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void Pump() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::atomic<PendingCommit*>& SlotOf(uint64_t lsn) { return slots_[lsn & (capacity_ - 1)]; }

  const std::function<void(PendingCommit&)> publish_;
  const uint64_t capacity_;
  const std::unique_ptr<std::atomic<PendingCommit*>[]> slots_;
  std::atomic<uint64_t> durable_lsn_;
  std::atomic<uint64_t> committed_lsn_;  // I2

  mutable storage::Mutex mutex_{storage::MutexRank::kPublish};
  storage::CondVar advanced_;
  int committed_waiters_ ABSL_GUARDED_BY(mutex_) = 0;
  wal::LogPosition position_ ABSL_GUARDED_BY(mutex_);
  bool is_failed_ ABSL_GUARDED_BY(mutex_) = false;  // I3
  bool is_log_failed_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PUBLISHER_H_
