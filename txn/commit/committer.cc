#include "txn/commit/committer.h"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "locks/check_result.h"
#include "storage/base/check.h"
#include "storage/base/critical_section.h"
#include "storage/status_macros.h"
#include "txn/format/lost_race.h"
#include "txn/history/time_cut.h"
#include "txn/state/repository_state.h"
#include "wal/format/manifest_codec.h"

namespace repotxn::txn {
namespace {

// How often a commit makes log space by itself before it reports that there is none.
constexpr int kSpaceTries = 3;

// Holds the mutexes of all partitions involved, acquired in id order.
class PartitionLocks {
 public:
  explicit PartitionLocks(const std::vector<PendingCommit::Part>& parts) ABSL_NO_THREAD_SAFETY_ANALYSIS
      : parts_(parts) {
    for (const PendingCommit::Part& part : parts_) part.partition->mutex.Lock();
  }
  ~PartitionLocks() ABSL_NO_THREAD_SAFETY_ANALYSIS {
    for (auto part = parts_.rbegin(); part != parts_.rend(); ++part) part->partition->mutex.Unlock();
  }
  PartitionLocks(const PartitionLocks&) = delete;
  PartitionLocks& operator=(const PartitionLocks&) = delete;

 private:
  const std::vector<PendingCommit::Part>& parts_;
};

// Tells how long it lived.
class Stopwatch {
 public:
  Stopwatch(storage::Clock* clock, absl::Duration* elapsed) : clock_(clock), elapsed_(elapsed), begin_(clock->Monotonic()) {}
  ~Stopwatch() { *elapsed_ = clock_->Monotonic() - begin_; }
  Stopwatch(const Stopwatch&) = delete;
  Stopwatch& operator=(const Stopwatch&) = delete;

 private:
  storage::Clock* const clock_;
  absl::Duration* const elapsed_;
  const absl::Duration begin_;
};

// The first part that may not commit, with the evidence.
struct FailedCheck {
  const PendingCommit::Part* part = nullptr;
  locks::CheckResult result;

  bool has_key() const { return result.verdict == locks::Verdict::kConflict; }
  const locks::LockKey& key() const { return part->footprint.locks()[result.lock_index].key; }
  absl::Status ToStatus() const {
    const absl::Status aborted = locks::ToStatus(result, part->footprint);
    if (!has_key()) return aborted;
    using enum locks::KeyKind;
    const locks::KeyKind kind = key().kind;
    const bool is_range = kind == kRefPrefix || kind == kKeyRange || kind == kSubtree || kind == kPathSubtree;
    return WithLostRace(aborted, {.rule = result.rule, .key = key(), .is_widened = is_range && part->footprint.escalated()});
  }
};

FailedCheck CheckParts(const PendingCommit& commit) {
  for (const PendingCommit::Part& part : commit.parts) {
    const locks::CheckResult result =
        part.partition->history.Check(part.footprint, commit.snapshot_lsn);
    if (!result.ok()) return FailedCheck{&part, result};
  }
  return FailedCheck{};
}

// The write that removed objects, or (for a removal) used them, since the looks that the commit rests on; zero when none did.
wal::Lsn LooksOutdatedBy(const PendingCommit& commit) {
  wal::Lsn newest;
  for (const PendingCommit::ObjectUse& use : commit.object_uses) {
    // What the history has forgotten is published.
    const wal::Lsn removed = std::max(use.partition->history.NewestWrite(use.removals), use.repository->objects_removed());
    if (removed > commit.objects_checked) newest = std::max(newest, removed);
  }
  for (const PendingCommit::Part& part : commit.watched) {
    const locks::CheckResult result = part.partition->history.Check(part.footprint, commit.watched_since);
    if (!result.ok() && !REPOTXN_PLANT("check.prune_watch")) newest = std::max(newest, result.conflicting_lsn);
  }
  return newest;
}

absl::Status StoppedByInvariant() { return absl::UnavailableError("an internal invariant is broken"); }

// Takes names that were written since the snapshot out of a packing: a walk over those writes, not over the packing.
void DropWrittenRefs(PendingCommit* commit) {
  for (const PendingCommit::Packing& packing : commit->packings) {
    const auto drop = [&](absl::string_view name) {
      commit->dropped.push_back(
          wal::DroppedRef{packing.id, std::string(name.data(), name.size())});
    };
    packing.partition->history.ForEachRefWrittenSince(
        packing.id, commit->snapshot_lsn, [&](const locks::ConflictHistory::WrittenRef& written) {
          auto name = std::lower_bound(packing.names.begin(), packing.names.end(), written.name);
          for (; name != packing.names.end() && absl::StartsWith(*name, written.name); ++name) {
            if (!written.is_prefix && absl::string_view(*name) != written.name) break;
            drop(*name);
          }
        });
  }
  std::sort(commit->dropped.begin(), commit->dropped.end(),
            [](const wal::DroppedRef& a, const wal::DroppedRef& b) {
              return std::tie(a.id, a.name) < std::tie(b.id, b.name);
            });
  commit->dropped.erase(std::unique(commit->dropped.begin(), commit->dropped.end()),
                        commit->dropped.end());
}

}  // namespace

absl::Status Committer::Admit(const PendingCommit& commit) {
  REPOTXN_RETURN_IF_ERROR(queue_->refusal());
  if (!commit.is_of_store && commit.limit.Check().ok() && admission_.TryEnter()) return absl::OkStatus();
  // A commit that is detached after the next line sees this count, so one of the two writes it.
  admission_waiters_.fetch_add(1);
  const absl::Cleanup uncount = [this] { admission_waiters_.fetch_sub(1); };
  if (!commit.is_of_store) AdvanceUnattended(newest_detached(), commit.limit);
  std::vector<wal::PartitionId> partitions;
  partitions.reserve(commit.parts.size());
  for (const PendingCommit::Part& part : commit.parts) partitions.push_back(part.partition->id);
  absl::Status entered =
      commit.is_of_store ? admission_.EnterOwn() : admission_.Enter(partitions, commit.limit);
  // One that is turned away may have been counted for a moment.
  if (!entered.ok()) WakeDrain();
  return entered;
}

void Committer::Leave() {
  admission_.Leave();
  WakeDrain();
}

void Committer::WakeDrain() {
  if (drain_waiters_.load() == 0) return;
  const storage::MutexLock lock(&drain_mutex_);
  drained_.SignalAll();
}

void Committer::Drain() {
  is_draining_.store(true);
  admission_.Close();
  AwaitNoneUnderWay();
}

void Committer::AwaitNoneUnderWay() {
  drain_waiters_.fetch_add(1);
  bool is_done = false;
  while (!is_done) {
    AdvanceDetached(newest_detached());
    const storage::MutexLock lock(&drain_mutex_);
    // Who detaches, or leaves, signals after it: neither is missed.
    while (admission_.in_flight() > 0 && !has_queued_detached()) drained_.Wait(&drain_mutex_);
    is_done = admission_.in_flight() == 0;
  }
  drain_waiters_.fetch_sub(1);
}

absl::Status Committer::RenewTime(PendingCommit* commit) {
  // A manifest in a payload file has to be synced and sent again, which is itself a delay. The new time allows for as long as the
  // last writing took. That is unknown at first if packs have travelled with it. The third round only takes back a time that has
  // turned out to lie in the future.
  std::optional<absl::Time> written_from;
  if (commit->effects.packs.empty()) written_from = commit->effects.created_at;
  for (int round = 0; round < 3; ++round) {
    const absl::Time now = clock_->Now();
    const absl::Duration age = now - commit->effects.created_at;
    if (absl::AbsDuration(age) <= kEntryTimeErrorMax) break;
    if (!commit->prepared.body_is_payload()) {
      absl::Status set = set_time_(now, commit);
      if (set.ok()) continue;
      Leave();
      return set;
    }
    const bool is_late = age > absl::ZeroDuration();
    // A restore can place an entry unless a much later one has overtaken it.
    const absl::Duration overtaken_by = absl::FromUnixNanos(newest_time_ns_.load(std::memory_order_relaxed)) - commit->effects.created_at;
    if (is_late && (round == 2 || overtaken_by <= kEntryOvertakenMax)) break;
    // A change of owner waits for admitted commits, and must not wait for a transfer.
    Leave();
    REPOTXN_RETURN_IF_ERROR(commit->limit.Check());
    REPOTXN_RETURN_IF_ERROR(set_time_(is_late ? now + (now - written_from.value_or(now)) : now, commit));
    written_from = now;
    REPOTXN_RETURN_IF_ERROR(Admit(*commit));
  }
  return absl::OkStatus();
}

absl::Status Committer::CheckAndReserve(PendingCommit* commit) {
  const wal::Lsn oldest = registry_->OldestReader();
  std::string encoded_drops;
  FailedCheck failed;
  absl::Duration held;
  const auto note_time = absl::MakeCleanup([&] { section_times_.Add(held); });  // outside of the section
  {
    const PartitionLocks locks(commit->parts);
    const storage::CriticalSection section;
    const Stopwatch stopwatch(clock_, &held);
    failed = CheckParts(*commit);
    if (failed.part == nullptr) commit->looks_outdated_by = LooksOutdatedBy(*commit);
    if (failed.part == nullptr && !commit->are_looks_outdated()) {
      commit->dropped.clear();
      if (!REPOTXN_PLANT("check.ref_packing")) DropWrittenRefs(commit);
      if (!commit->dropped.empty()) encoded_drops = wal::EncodeDropped(commit->dropped);
      // Recovery could not decode a longer list.
      if (std::ssize(encoded_drops) > wal::kDroppedBytesMax) {
        return WithLostRace(absl::AbortedError("too many refs changed while they were packed"),
                            {locks::ConflictRule::kRefPrefixWritten, locks::LockKey::RefPrefix(commit->dropped[0].id, "")});
      }
      if (StoppingInvariants() > stops_at_opening_) return StoppedByInvariant();
      const auto lsn = queue_->Reserve(&commit->prepared, &encoded_drops, &commit->ticket);
      if (!lsn.ok()) return lsn.status();
      // Before the history has the entry, so that whoever loses to it finds its actor.
      conflict_log_.NoteReserved(*lsn, commit->actor);
      publisher_->Register(commit);
      for (const PendingCommit::Part& part : commit->parts) {
        part.partition->history.SetOldestSnapshot(oldest);
        part.partition->history.Record(part.footprint, *lsn, commit->id);
      }
    }
  }
  // This is no conflict yet: the caller looks at the objects again, and aborts only if that finds one.
  if (commit->are_looks_outdated()) return absl::AbortedError("objects were removed or referenced concurrently");
  if (failed.part == nullptr) {
    const int64_t time = absl::ToUnixNanos(commit->effects.created_at);
    // This is a hint, so a lost update does no harm.
    if (time > newest_time_ns_.load(std::memory_order_relaxed)) newest_time_ns_.store(time, std::memory_order_relaxed);
    return absl::OkStatus();
  }
  ConflictLog::Entry conflict{clock_->Now(), failed.result, {}, commit->id, commit->actor, {}};
  if (failed.has_key()) commit->lost_on = conflict.written = conflict.key = failed.key();
  NoteConflict(&conflict);
  return failed.ToStatus();
}

absl::Status Committer::Reserve(PendingCommit* commit) {
  REPOTXN_DCHECK(std::is_sorted(
      commit->parts.begin(), commit->parts.end(),
      [](const auto& a, const auto& b) { return a.partition->id < b.partition->id; }));
  commit->looks_outdated_by = wal::Lsn::Zero();
  if (!commit->begun_at) commit->begun_at = clock_->Monotonic();
  REPOTXN_RETURN_IF_ERROR(Admit(*commit));
  REPOTXN_RETURN_IF_ERROR(RenewTime(commit));
  // A packing waits for its committer: its effects are cut to what the critical section left of it.
  commit->is_ready.store(!commit->effects.has_directory_work() && commit->packings.empty(),
                         std::memory_order_relaxed);
  absl::Status status = CheckAndReserve(commit);
  // A burst may use up the segments that exist before the background has made another: make it now, outside.
  for (int i = 0; i < kSpaceTries && absl::IsResourceExhausted(status); ++i) {
    status = prepare_space_();
    if (!status.ok()) break;
    REPOTXN_RETURN_IF_ERROR(RenewTime(commit));
    status = CheckAndReserve(commit);
  }
  if (!status.ok()) {
    if (StoppingInvariants() > stops_at_opening_) Poison(StoppedByInvariant());
    Leave();
    return status;
  }
  if (!commit->dropped.empty()) DropPackedRefs(commit->dropped, &commit->effects);
  if (REPOTXN_PLANT("txn.publish_before_durable")) publisher_->OnDurable(commit->ticket.lsn());
  if (REPOTXN_PLANT("txn.apply_before_durable") && commit->effects.has_directory_work()) directory_work_(*commit);
  return absl::OkStatus();
}

bool Committer::Await(PendingCommit* commit, CommitResult* result) {
  absl::Status why;
  const auto appended = queue_->AwaitDurable(&commit->ticket, commit->limit, &why);
  if (!appended) {
    *result = {CommitOutcome::kUnknown, wal::Lsn::Zero(), commit->id, std::move(why)};
    return false;
  }
  if (*appended == wal::AppendOutcome::kCommitted) {
    const absl::Duration durable_at = clock_->Monotonic();
    DoDirectoryWork(commit);
    // Before the wait: it may be for one of them.
    if (!commit->is_published.load()) SettleDetached();
    *result = AwaitPublished(commit);
    const absl::Duration now = clock_->Monotonic();
    apply_times_.Add(now - durable_at);
    if (result->committed()) commit_times_.Add(now - commit->begun_at.value_or(now));
  } else {
    *result = NotDurable(*commit, *appended, std::move(why));
  }
  Leave();
  SettleDetached();
  return true;
}

CommitResult Committer::Commit(PendingCommit* commit) {
  CommitResult result;
  result.transaction_id = commit->id;
  result.status = Reserve(commit);
  if (!result.status.ok()) return result;
  [[maybe_unused]] const bool has_outcome = Await(commit, &result);
  REPOTXN_DCHECK(has_outcome);
  return result;
}

void Committer::DoDirectoryWork(PendingCommit* commit) {
  // I2: the entry is durable.
  if (commit->effects.has_directory_work()) directory_work_(*commit);
  if (!commit->is_ready.load(std::memory_order_relaxed)) publisher_->MarkReady(commit);
}

CommitResult Committer::NotDurable(const PendingCommit& commit, wal::AppendOutcome appended, absl::Status why) {
  publisher_->NoteLogFailed();
  const CommitOutcome outcome = appended == wal::AppendOutcome::kUnknown ? CommitOutcome::kUnknown : CommitOutcome::kNotCommitted;
  return {outcome, wal::Lsn::Zero(), commit.id, std::move(why)};
}

CommitResult Committer::AwaitPublished(PendingCommit* commit) {
  CommitResult result;
  result.transaction_id = commit->id;
  if (!publisher_->AwaitPublished(commit)) {
    result.outcome = CommitOutcome::kUnknown;
    result.status = absl::UnavailableError("entry is durable but could not be made visible");
    return result;
  }
  result.outcome = CommitOutcome::kCommitted;
  result.read_lsn = result.lsn = commit->ticket.lsn();
  commits_.fetch_add(1, std::memory_order_relaxed);
  return result;
}

void Committer::Detach(std::unique_ptr<PendingCommit> commit) {
  REPOTXN_PROBE("txn.detached_commit");
  commit->detached_at = clock_->Monotonic();
  const storage::WaitLimit limit = commit->limit;
  bool may_proceed = false;
  {
    const storage::MutexLock lock(&detached_mutex_);
    auto place = detached_.end();
    while (place != detached_.begin() && (*std::prev(place))->ticket.lsn() > commit->ticket.lsn()) --place;
    place = detached_.insert(place, std::move(commit));
    newest_detached_.store(detached_.back()->ticket.lsn().value());
    detached_count_.fetch_add(1);
    // A leader decides before it reads the count, so one of the two sees the other. A caller that
    // gave up may also have led earlier groups.
    may_proceed = queue_->IsDecided(detached_.front()->ticket);
  }
  queue_->WakeLeaderIfGathered();
  if (may_proceed) SettleDetached();
  if (admission_waiters_.load() > 0) AdvanceUnattended(newest_detached(), limit);
  WakeDrain();
}

PendingCommit* Committer::TakeDetached(wal::Lsn last, std::vector<std::unique_ptr<PendingCommit>>* ended) {
  const storage::MutexLock lock(&detached_mutex_);
  PendingCommit* needs_work = nullptr;
  bool is_held_back = false;  // by an unpublished entry, as are then all later ones
  auto next = detached_.begin();
  for (; next != detached_.end() && needs_work == nullptr && queue_->IsDecided((*next)->ticket); ++next) {
    PendingCommit& commit = **next;
    if (commit.ticket.outcome() == wal::AppendOutcome::kCommitted) {
      if (!commit.is_ready.load()) {
        if (commit.ticket.lsn() <= last && !std::exchange(commit.is_being_advanced, true)) needs_work = &commit;
        continue;
      }
      is_held_back = is_held_back || !publisher_->TryPublish(commit);
      if (is_held_back) continue;
    }
    ended->push_back(std::move(*next));
  }
  if (ended->empty()) return needs_work;
  detached_.erase(std::remove(detached_.begin(), next, nullptr), next);
  detached_count_.store(static_cast<int>(detached_.size()));
  newest_detached_.store(detached_.empty() ? 0 : detached_.back()->ticket.lsn().value());
  return needs_work;
}

void Committer::SettleDetached() {
  std::vector<std::unique_ptr<PendingCommit>> ended;
  // The leaders of later groups do their directory work; otherwise a steady load would keep this caller here.
  const wal::Lsn last = queue_->durable_lsn();
  while (detached_count_.load() > 0) {
    PendingCommit* const needs_work = TakeDetached(last, &ended);
    for (std::unique_ptr<PendingCommit>& commit : ended) Settle(std::move(commit));
    ended.clear();
    if (needs_work == nullptr) return;
    const absl::Duration begun = clock_->Monotonic();
    DoDirectoryWork(needs_work);  // another thread may settle it from here on
    apply_times_.Add(clock_->Monotonic() - begun);
  }
}

void Committer::Settle(std::unique_ptr<PendingCommit> commit) {
  absl::Status why;
  const wal::AppendOutcome appended = queue_->TakeOutcome(&commit->ticket, commit->detached_at, &why);
  const bool is_durable = appended == wal::AppendOutcome::kCommitted;
  if (is_durable && !commit->is_being_advanced) apply_times_.Add(absl::ZeroDuration());
  const CommitResult result =
      is_durable ? AwaitPublished(commit.get()) : NotDurable(*commit, appended, std::move(why));
  if (result.committed() && commit->begun_at) commit_times_.Add(clock_->Monotonic() - *commit->begun_at);
  if (commit->settle) commit->settle(result);
  if (const auto hand_back = std::move(commit->hand_back)) {
    for (PendingCommit::Part& part : commit->parts) part.pin.reset();
    commit->object_uses.clear();
    commit->watched.clear();
    Leave();
    return hand_back(std::move(commit), result);
  }
  const std::function<void(const CommitResult&)> report = std::move(commit->report);
  commit.reset();
  Leave();
  if (report) report(result);
}

void Committer::AdvanceDetached(wal::Lsn wait_for, const storage::WaitLimit& limit) {
  if (detached_count_.load() == 0) return;
  queue_->AwaitDecided(std::min(wait_for, newest_detached()), limit);
  SettleDetached();
}

void Committer::WriteNextGroup() {
  queue_->WriteNextGroup();
  SettleDetached();
}

absl::Status Committer::DryRun(const PendingCommit& commit) {
  FailedCheck failed;
  {
    const PartitionLocks locks(commit.parts);
    failed = CheckParts(commit);
  }
  return failed.part == nullptr ? absl::OkStatus() : failed.ToStatus();
}

void Committer::Poison(const absl::Status& why) {
  queue_->Poison(why);
  publisher_->Fail();
}

}  // namespace repotxn::txn
