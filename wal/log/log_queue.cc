#include "wal/log/log_queue.h"

#include <algorithm>
#include <memory>
#include <stop_token>
#include <utility>

#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/segment.h"
#include "wal/log/group_pacer.h"

namespace repotxn::wal {

using storage::MutexLock;

LogQueue::LogQueue(Replicator* replicator, const LogTail& tail, Options options)
    : replicator_(replicator),
      options_(std::move(options)),
      next_lsn_(tail.last.Next()),
      pacer_(std::make_unique<GroupPacer>(options_.clock, options_.group_entries_max)),
      chain_(tail.chain),
      epoch_(tail.epoch),
      durable_lsn_(tail.last.value()),
      reserved_lsn_(tail.last.value()),
      taken_lsn_(tail.last.value()),
      decided_lsn_(tail.last.value()) {
  REPOTXN_DCHECK(options_.group_entries_max >= 1 && options_.group_bytes_max >= 1);
  if (options_.is_shared) suspension_ = absl::UnavailableError("this node does not own the store");
}

LogQueue::~LogQueue() = default;

absl::StatusOr<Lsn> LogQueue::Reserve(PreparedEntry* entry, std::string* dropped, Ticket* ticket) {
  const int64_t bytes = EntryRecordBytes(static_cast<int64_t>(entry->body.size()),
                                         static_cast<int64_t>(dropped->size()));
  MutexLock lock(&mutex_);
  if (!poison_.ok()) return poison_;
  if (!suspension_.ok()) return suspension_;
  REPOTXN_RETURN_IF_ERROR(replicator_->ReserveSpace(bytes));
  // From here on nothing can fail (I4).
  ticket->entry_ = std::move(*entry);
  ticket->dropped_ = std::move(*dropped);
  ticket->record_bytes_ = bytes;
  ticket->lsn_ = next_lsn_;
  ticket->next_ = nullptr;
  ticket->taken_at_ = absl::InfiniteDuration();
  (tail_ == nullptr ? head_ : tail_->next_) = ticket;
  tail_ = ticket;
  reserved_lsn_.store(next_lsn_.value(), std::memory_order_release);
  next_lsn_ = next_lsn_.Next();
  newest_is_provable_ = false;
  if (pacer_->NoteQueued()) pacer_has_news_.store(true);
  return ticket->lsn_;
}

std::optional<AppendOutcome> LogQueue::AwaitDurable(Ticket* ticket, const storage::WaitLimit& limit,
                                                    absl::Status* status) {
  REPOTXN_DCHECK(ticket->lsn_ > Lsn::Zero());
  const absl::Duration came_at = options_.clock->Monotonic();
  Await(ticket->lsn_, &decided_lsn_, limit, status);
  if (!IsDecided(*ticket)) return std::nullopt;
  return TakeOutcome(ticket, came_at, status);
}

AppendOutcome LogQueue::TakeOutcome(Ticket* ticket, absl::Duration waiting_since,
                                    absl::Status* status) {
  REPOTXN_DCHECK(IsDecided(*ticket));
  if (ticket->taken_at_ < absl::InfiniteDuration())
    wait_times_.Add(std::max(ticket->taken_at_ - waiting_since, absl::ZeroDuration()));
  *status = std::move(ticket->status_);
  return ticket->outcome_;
}

void LogQueue::AwaitDecided(Lsn lsn, const storage::WaitLimit& limit) {
  Await(lsn, &decided_lsn_, limit, nullptr);
}

void LogQueue::WriteNextGroup() {
  Await(taken_lsn().Next(), &taken_lsn_, storage::WaitLimit(), nullptr);
}

void LogQueue::WakeLeaderIfGathered() {
  if (!pacer_has_news_.load()) return;
  mutex_.Lock();
  pacer_has_news_.store(false);
  pacer_->FinishProbe();
  const bool must_wake = is_delayed_ && pacer_->is_gathered();
  storage::EventCount& event = EventOf(groups_taken_ + 1);
  mutex_.Unlock();
  if (must_wake) event.NotifyOne();
}

void LogQueue::Await(Lsn lsn, const std::atomic<uint64_t>* mark, const storage::WaitLimit& limit,
                     absl::Status* over) {
  const std::stop_callback wake_if_cancelled(limit.cancellation, [this] {
    const MutexLock lock(&mutex_);
    for (storage::EventCount& event : events_) event.NotifyAll();
  });
  uint64_t delayed_group = 0;  // the last one that this thread delayed
  while (mark->load() < lsn.value()) {
    mutex_.Lock();
    // An LSN that was never reserved, or was reserved before Resume(), has no ticket.
    if (mark->load() >= lsn.value() || lsn >= next_lsn_) {
      mutex_.Unlock();
      break;
    }
    pacer_->FinishProbe();
    const bool is_queued = lsn > taken_lsn();
    // Leading comes before leaving: whoever was woken to lead must not go unnoticed.
    if (is_queued && !leader_active_) {
      const uint64_t next = groups_taken_ + 1;
      // Any wake-up ends the delay, so it does not depend on the clock advancing.
      const absl::Duration delay = delayed_group == next ? absl::ZeroDuration() : pacer_->Delay();
      if (delay == absl::ZeroDuration() || !limit.Check().ok()) {
        LeadGroupAndUnlock();
        continue;
      }
      if (!is_delayed_) {
        is_delayed_ = true;
        delayed_group = next;
        EventOf(next).UnlockAndWait(&mutex_, storage::MutexRank::kLog,
                                    std::min(delay, storage::NextCheckIn(limit)));
        continue;
      }
    }
    if (absl::Status checked = limit.Check(); !checked.ok()) {
      mutex_.Unlock();
      if (over != nullptr) *over = std::move(checked);
      return;
    }
    uint64_t group = groups_taken_;
    if (is_queued) {
      ++group;
    } else if (leader_active_ && finishing_ && lsn <= *finishing_) {
      --group;
    }
    EventOf(group).UnlockAndWait(&mutex_, storage::MutexRank::kLog, storage::NextCheckIn(limit));
  }
}

LogQueue::Group LogQueue::TakeGroup() {
  Group group;
  int64_t bytes = 0;
  Ticket* last = nullptr;
  while (head_ != nullptr && group.entries < options_.group_entries_max) {
    if (group.entries > 0 && bytes + head_->record_bytes_ > options_.group_bytes_max) break;
    bytes += head_->record_bytes_;
    if (last == nullptr) group.first = head_;
    last = head_;
    head_ = head_->next_;
    ++group.entries;
  }
  if (last != nullptr) {
    last->next_ = nullptr;
    taken_lsn_.store(last->lsn_.value());
  }
  if (head_ == nullptr) tail_ = nullptr;
  group.last = taken_lsn();
  return group;
}

void LogQueue::LeadGroupAndUnlock() {
  REPOTXN_DCHECK(!leader_active_);
  leader_active_ = true;
  is_delayed_ = false;
  const uint64_t number = ++groups_taken_;
  const Group group = TakeGroup();
  mutex_.Unlock();
  std::vector<SealedEntry> sealed = SealGroup(group);
  const bool answers_early = REPOTXN_PLANT("wal.ack_before_sync");
  if (answers_early) {
    decided_lsn_.store(group.last.value());
    EventOf(number).NotifyAll();
  }
  absl::Status status;
  absl::Duration append_time;
  const AppendOutcome outcome = SendGroup(std::move(sealed), &append_time, &status);

  mutex_.Lock();
  while (finishing_) group_finished_.Wait(&mutex_);  // I5
  leader_active_ = false;
  if (outcome != AppendOutcome::kCommitted) {
    FailGroup(answers_early ? Group() : group, outcome, status);
    group_finished_.SignalAll();
    mutex_.Unlock();
    for (storage::EventCount& event : events_) event.NotifyAll();
  } else {
    newest_is_provable_ = group.entries == 0 && head_ == nullptr;
    finishing_ = group.last;
    pacer_->NoteDurable(group.entries, append_time,
                        static_cast<int64_t>(reserved_lsn().value() - group.last.value()));
    const bool needs_leader = head_ != nullptr;
    mutex_.Unlock();
    // Any waiter of the queue can lead. If none waits yet, the first to come does.
    if (needs_leader) EventOf(number + 1).NotifyOne();
    if (group.entries > 0 && options_.durable_observer) options_.durable_observer(group.last);
    mutex_.Lock();
    finishing_.reset();
    decided_lsn_.store(group.last.value());
    group_finished_.SignalAll();
    mutex_.Unlock();
    // This also wakes those whose entries did not fit into the group.
    EventOf(number).NotifyAll();
  }
  if (options_.space_observer && !replicator_->HasSpareSpace()) options_.space_observer();
}

std::vector<SealedEntry> LogQueue::SealGroup(const Group& group) {
  std::vector<SealedEntry> sealed;
  sealed.reserve(static_cast<size_t>(group.entries));
  const absl::Duration now = options_.clock->Monotonic();
  for (Ticket* ticket = group.first; ticket != nullptr; ticket = ticket->next_) {
    ticket->taken_at_ = now;
    sealed.push_back(SealEntry(std::move(ticket->entry_), ticket->lsn_, epoch_, chain_,
                               std::move(ticket->dropped_)));
    chain_ = sealed.back().chain;
    ticket->chain_ = chain_;
    ticket->outcome_ = AppendOutcome::kCommitted;  // unless FailGroup() follows
  }
  return sealed;
}

AppendOutcome LogQueue::SendGroup(std::vector<SealedEntry> sealed, absl::Duration* elapsed,
                                  absl::Status* status) {
  const bool is_empty = sealed.empty();
  const Lsn newest = is_empty ? durable_lsn() : sealed.back().lsn;
  REPOTXN_DCHECK(is_empty || sealed.front().lsn == durable_lsn().Next());  // I1
  const std::unique_ptr<PendingAppend> pending = replicator_->Append(std::move(sealed));
  const absl::Duration begun = options_.clock->Monotonic();
  const AppendOutcome outcome = pending->Wait(status);
  *elapsed = options_.clock->Monotonic() - begun;
  if (!is_empty) append_times_.Add(*elapsed);
  if (outcome == AppendOutcome::kCommitted) {
    REPOTXN_DCHECK(newest >= durable_lsn());  // I2
    durable_lsn_.store(newest.value(), std::memory_order_release);
  }
  return outcome;
}

void LogQueue::FailGroup(const Group& group, AppendOutcome outcome, const absl::Status& status) {
  for (Ticket* ticket = group.first; ticket != nullptr; ticket = ticket->next_) {
    ticket->outcome_ = outcome;
    ticket->status_ = status;
  }
  absl::Status& refusal = options_.is_shared ? suspension_ : poison_;
  if (refusal.ok()) {
    refusal = options_.is_shared ? status
                                 : absl::UnavailableError("log is poisoned: a group commit failed");
  }
  // These were never sent.
  for (Ticket* ticket = head_; ticket != nullptr; ticket = ticket->next_) {
    ticket->outcome_ = AppendOutcome::kNotCommitted;
    ticket->status_ = refusal;
  }
  head_ = tail_ = nullptr;
  taken_lsn_.store(reserved_lsn().value());
  decided_lsn_.store(reserved_lsn().value());
}

absl::Status LogQueue::WriteEmptyGroup(WhenBusy when_busy) {
  MutexLock lock(&mutex_);
  while (leader_active_ || finishing_ || head_ != nullptr) {
    if (when_busy == WhenBusy::kGiveUp) return absl::OkStatus();
    if (leader_active_ || finishing_) {
      group_finished_.Wait(&mutex_);
      continue;
    }
    LeadGroupAndUnlock();
    mutex_.Lock();
  }
  if (!poison_.ok()) return poison_;
  if (!suspension_.ok() || newest_is_provable_) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(replicator_->ReserveSpace(0));
  LeadGroupAndUnlock();
  mutex_.Lock();
  return poison_;
}

absl::Status LogQueue::poison() const {
  MutexLock lock(&mutex_);
  return poison_;
}

absl::Status LogQueue::refusal() const {
  MutexLock lock(&mutex_);
  return poison_.ok() ? suspension_ : poison_;
}

void LogQueue::Suspend(const absl::Status& why) {
  REPOTXN_DCHECK(options_.is_shared && !why.ok());
  MutexLock lock(&mutex_);
  suspension_ = why;
}

void LogQueue::Resume(const LogTail& tail) {
  MutexLock lock(&mutex_);
  // An empty group has no ticket that the caller could have waited for.
  while (leader_active_ || finishing_) group_finished_.Wait(&mutex_);
  REPOTXN_DCHECK(!suspension_.ok() && head_ == nullptr);  // I1
  next_lsn_ = tail.last.Next();
  chain_ = tail.chain;
  epoch_ = tail.epoch;
  newest_is_provable_ = true;
  durable_lsn_.store(tail.last.value(), std::memory_order_release);
  reserved_lsn_.store(tail.last.value(), std::memory_order_release);
  taken_lsn_.store(tail.last.value());
  decided_lsn_.store(tail.last.value());
  suspension_ = absl::OkStatus();
}

void LogQueue::Poison(const absl::Status& why) {
  REPOTXN_DCHECK(!why.ok());
  MutexLock lock(&mutex_);
  if (poison_.ok()) poison_ = why;
}

}  // namespace repotxn::wal
