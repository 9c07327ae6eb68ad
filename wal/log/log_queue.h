// Reservation of LSNs, the queue in LSN order, and group commit led by a waiting committer.
//
// A committer calls Reserve() inside its critical section: under the one log mutex the entry gets
// its LSN and its place at the end of the queue. Outside, it calls AwaitDurable(). The first to
// wait becomes the leader of the next group: it takes what is queued, seals it, appends it, waits,
// and wakes the others. There is no log thread, since a wake-up costs as much as a sixth of a sync.
// Who arrives meanwhile forms the next group and shares its sync.
//
// A leader steps down as soon as its group is durable. It then *finishes* the group while the next
// one is being written: it runs the observer and wakes the group's committers with one system call.
// Groups finish one at a time, in order.
//
// Under load a group may be delayed until more entries have arrived (wal/log/group_pacer.h). One
// waiter then sleeps with a timeout, and the committer that completes the group leads it.
//
//   LogQueue::Ticket ticket;
//   // inside the critical section:
//   auto lsn = queue.Reserve(&prepared, &dropped, &ticket);
//   // outside, when it succeeded:
//   std::optional<AppendOutcome> outcome = queue.AwaitDurable(&ticket, limit, &status);
//
// Invariants
//   I1  Queue order is LSN order, dense; one group is being written at a time.
//   I2  durable_lsn() never decreases, and covers an LSN only after the append that holds it was
//       committed.
//   I3  After a group that did not commit nothing is reserved and nothing is sent any more
//       (poison; for a log that other nodes may own as well: until Resume()). Tickets of that group
//       are unknown (or what the replicator says), later ones not committed: they were never sent.
//   I4  A reservation that fails has changed nothing.
//   I5  The durability observer sees LSNs in order and before any committer of the group is woken.
//
// Thread-safe. Mutex: rank kLog; no I/O, no allocation and no callback under it.
//
// Lifetime: the replicator must outlive the queue; a ticket must live until it is decided. The
// queue must be idle (no ticket waiting) when it is destroyed.
#ifndef REPOTXN_WAL_LOG_QUEUE_H_
#define REPOTXN_WAL_LOG_QUEUE_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "storage/base/event_count.h"
#include "storage/base/sync.h"
#include "storage/base/time_histogram.h"
#include "storage/clock.h"
#include "storage/wait_limit.h"
#include "wal/format/entry_codec.h"
#include "wal/log/replicator.h"
#include "wal/lsn.h"

namespace repotxn::wal {

class GroupPacer;

class LogQueue {
 public:
  struct Options {
    // Most entries of a group. Range [1, 4096].
    int group_entries_max = 512;
    // A group is closed before the entry that would bring it above this many bytes; it has at least
    // one entry.
    int64_t group_bytes_max = 8 << 20;
    // Run by the leader after its group is durable and before anybody of it is woken (I5), outside
    // the log mutex.
    std::function<void(Lsn durable)> durable_observer;
    // Run by a leader, outside the log mutex, when the replicator has no spare space: someone in
    // the background should call Replicator::PrepareSpace(). May be run again while that is under
    // way.
    std::function<void()> space_observer;
    // Tells how long entries wait and groups take. Must outlive the queue.
    storage::Clock* clock = storage::Clock::System();
    // Other nodes may own the log as well. It begins suspended; a group that does not commit
    // suspends it again.
    bool is_shared = false;
  };

  // A committer's place in the queue, owned by it. Not copied, not moved; used for one entry.
  class Ticket {
   public:
    Ticket() = default;
    Ticket(const Ticket&) = delete;
    Ticket& operator=(const Ticket&) = delete;
    // Valid after Reserve() succeeded.
    Lsn lsn() const { return lsn_; }
    // Valid after AwaitDurable() returned kCommitted: the place of the entry, with its chain.
    LogPosition position() const { return LogPosition{lsn_, chain_}; }
    // Valid once it is decided.
    AppendOutcome outcome() const { return outcome_; }

   private:
    friend class LogQueue;
    PreparedEntry entry_;
    std::string dropped_;
    Lsn lsn_;
    ChainChecksum chain_;
    int64_t record_bytes_ = 0;
    AppendOutcome outcome_ = AppendOutcome::kUnknown;
    absl::Status status_;
    Ticket* next_ = nullptr;
    absl::Duration taken_at_ = absl::InfiniteDuration();  // into a group; as yet not
  };

  // `tail` is what Replicator::Acquire() returned.
  LogQueue(Replicator* replicator, const LogTail& tail, Options options);
  ~LogQueue();
  LogQueue(const LogQueue&) = delete;
  LogQueue& operator=(const LogQueue&) = delete;

  // Gives `*entry` the next LSN and queues it. Takes entry and dropped list over only when it
  // succeeds (moved, not copied). Inside the critical section: no system call but the futex, no
  // allocation.
  //
  // Errors: kResourceExhausted no record space (PrepareSpace, then again); kUnavailable the queue
  // is poisoned. In both cases nothing was published, the outcome is *not committed*.
  absl::StatusOr<Lsn> Reserve(PreparedEntry* entry, std::string* dropped, Ticket* ticket);

  // Waits until the outcome of a reserved ticket is known, leading a group when nobody does.
  // Exactly once a ticket. `status` says why when the outcome is not kCommitted.
  // Returns nothing if the limit came first; `status` says how. The entry
  // stays queued, and its ticket must live until it is decided. A leader stays until its group is
  // written.
  std::optional<AppendOutcome> AwaitDurable(Ticket* ticket, const storage::WaitLimit& limit, absl::Status* status);

  // The following calls serve tickets for which no committer waits.
  //
  // Whether the outcome of a reserved ticket is known. Tickets are decided in LSN order.
  bool IsDecided(const Ticket& ticket) const { return ticket.lsn_.value() <= decided_lsn_.load(); }
  // The outcome of a decided ticket that has waited since `waiting_since`. Once a ticket.
  AppendOutcome TakeOutcome(Ticket* ticket, absl::Duration waiting_since, absl::Status* status);
  // Waits until the tickets up to `lsn` are decided or the limit comes, leading groups as needed.
  void AwaitDecided(Lsn lsn, const storage::WaitLimit& limit) ABSL_LOCKS_EXCLUDED(mutex_);
  // Leads one group. Returns without doing so if the queue is empty or another leader takes it.
  void WriteNextGroup() ABSL_LOCKS_EXCLUDED(mutex_);
  // Call after reserving such a ticket. If a delayed group is now complete, wakes a waiter to lead
  // it.
  void WakeLeaderIfGathered() ABSL_LOCKS_EXCLUDED(mutex_);
  // Entries above this LSN are still queued.
  Lsn taken_lsn() const { return Lsn(taken_lsn_.load()); }

  // Makes the newest durable entry provable by a group without entries, so that later damage to it
  // is told from a torn tail. For idle and closing logs. Queued entries go first; does nothing when
  // there was no entry since the opening or since the last empty group. Errors: kResourceExhausted
  // no space; kUnavailable poisoned, also by this.
  // kGiveUp does nothing, and is OK, while others write: the log is not idle then.
  enum class WhenBusy : uint8_t { kWait, kGiveUp };
  absl::Status WriteEmptyGroup(WhenBusy when_busy);

  // Newest LSN known to be durable; never waits.
  Lsn durable_lsn() const { return Lsn(durable_lsn_.load(std::memory_order_acquire)); }
  // Newest LSN given out; >= durable_lsn().
  Lsn reserved_lsn() const { return Lsn(reserved_lsn_.load(std::memory_order_acquire)); }
  // Of each entry, how long its committer waited until the group was taken that it went with.
  storage::TimeCounts wait_times() const { return wait_times_.counts(); }
  // Of each group, how long it took to become durable.
  storage::TimeCounts append_times() const { return append_times_.counts(); }
  // Why nothing is reserved any more for good, or OK. I3.
  absl::Status poison() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Why nothing is reserved now: the poison, or who suspended it; or OK.
  absl::Status refusal() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Refuses every later reservation with `why` (not OK); what is queued is still written. For a
  // fault found elsewhere.
  void Poison(const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);

  // Of a shared log. Refuses reservations with `why` (not OK); what is queued is still written.
  void Suspend(const absl::Status& why) ABSL_LOCKS_EXCLUDED(mutex_);
  // Goes on behind `tail`, under its epoch. It is suspended, and no ticket is out.
  void Resume(const LogTail& tail) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Group {
    Ticket* first = nullptr;
    int entries = 0;
    Lsn last;  // the newest LSN taken so far, also if the group is empty
  };
  // Waits until `*mark`, which is taken_lsn_ or decided_lsn_, reaches `lsn`. If the limit comes
  // first, sets `*over` to its error, unless `over` is null.
  void Await(Lsn lsn, const std::atomic<uint64_t>* mark, const storage::WaitLimit& limit,
             absl::Status* over) ABSL_LOCKS_EXCLUDED(mutex_);
  storage::EventCount& EventOf(uint64_t group) { return events_[group % events_.size()]; }
  Group TakeGroup() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Writes and finishes one group. There must be no leader.
  void LeadGroupAndUnlock() ABSL_UNLOCK_FUNCTION(mutex_);
  std::vector<SealedEntry> SealGroup(const Group& group);
  AppendOutcome SendGroup(std::vector<SealedEntry> sealed, absl::Duration* elapsed, absl::Status* status);
  // Fails a group that did not commit, and everything queued behind it (I3).
  void FailGroup(const Group& group, AppendOutcome outcome, const absl::Status& status)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // Constant after construction.
  Replicator* const replicator_;
  const Options options_;

  mutable storage::Mutex mutex_{storage::MutexRank::kLog};
  storage::CondVar group_finished_;
  // Committers wait on the event of their group's number. At most three groups have waiters: the
  // one that is finishing, the one being written and the queue.
  std::array<storage::EventCount, 4> events_;
  uint64_t groups_taken_ ABSL_GUARDED_BY(mutex_) = 0;
  // The last LSN of the group that is finishing, if any.
  std::optional<Lsn> finishing_ ABSL_GUARDED_BY(mutex_);
  // Queue in LSN order (I1).
  Ticket* head_ ABSL_GUARDED_BY(mutex_) = nullptr;
  Ticket* tail_ ABSL_GUARDED_BY(mutex_) = nullptr;
  Lsn next_lsn_ ABSL_GUARDED_BY(mutex_);
  bool leader_active_ ABSL_GUARDED_BY(mutex_) = false;
  const std::unique_ptr<GroupPacer> pacer_ ABSL_PT_GUARDED_BY(mutex_);
  // The next group is delayed, and one of its waiters will lead it when the delay is over.
  bool is_delayed_ ABSL_GUARDED_BY(mutex_) = false;
  // GroupPacer::NoteQueued() returned true, and nobody has acted on it. Written under the mutex.
  std::atomic<bool> pacer_has_news_{false};
  // Nothing was queued since the log was opened or the last empty group: damage to any entry would
  // be noticed.
  bool newest_is_provable_ ABSL_GUARDED_BY(mutex_) = true;
  absl::Status poison_ ABSL_GUARDED_BY(mutex_);  // sticky (I3)
  absl::Status suspension_ ABSL_GUARDED_BY(mutex_);
  // The leader's alone while leader_active_.
  ChainChecksum chain_;
  uint64_t epoch_;

  std::atomic<uint64_t> durable_lsn_;
  std::atomic<uint64_t> reserved_lsn_;
  // Written under the mutex. The owner of a decided ticket may destroy it at once.
  std::atomic<uint64_t> taken_lsn_;
  std::atomic<uint64_t> decided_lsn_;
  storage::TimeHistogram wait_times_, append_times_;
};

}  // namespace repotxn::wal

#endif  // REPOTXN_WAL_LOG_QUEUE_H_
