#include "cluster/node/write_drain.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "storage/status_macros.h"

namespace repotxn::cluster {
namespace {

constexpr absl::Duration kDrainPollPeriod = absl::Milliseconds(50);

}  // namespace

uint64_t WriteDrain::Enter(absl::string_view key) {
  std::string own_key(key);
  const storage::MutexLock lock(&mutex_);
  while (hold_ == Hold::kEverything || (hold_ == Hold::kSlowKeys && slow_keys_.contains(own_key))) {
    const absl::Duration left = hold_until_ - storage::MonotonicNow();
    if (left <= absl::ZeroDuration()) break;
    changed_.WaitFor(&mutex_, left);
  }
  writes_.emplace(next_ticket_, Write{std::move(own_key), storage::MonotonicNow()});
  return next_ticket_++;
}

void WriteDrain::Leave(uint64_t ticket) {
  const storage::MutexLock lock(&mutex_);
  const auto write = writes_.extract(ticket);
  REPOTXN_DCHECK(!write.empty());
  if (!is_turn_taken_) return;
  const absl::Duration took = storage::MonotonicNow() - write.mapped().begun;
  slowest_ = std::max(slowest_, took);
  if (took >= slow_after_) slow_keys_.insert(write.mapped().key);
  changed_.SignalAll();
}

bool WriteDrain::NoteSlowWrites() {
  const absl::Duration slow_before = storage::MonotonicNow() - slow_after_;
  auto write = writes_.begin();
  for (; write != writes_.end() && write->second.begun <= slow_before; ++write) {
    slow_keys_.insert(write->second.key);
  }
  return write != writes_.begin();
}

absl::Status WriteDrain::Await(KeepWaiting keep_waiting, absl::FunctionRef<bool()> is_over) {
  while (true) {
    {
      const storage::MutexLock lock(&mutex_);
      if (interrupts_ > 0) return absl::UnavailableError("cannot hand over: the node is stopping");
      if (is_over()) return absl::OkStatus();
      changed_.WaitFor(&mutex_, kDrainPollPeriod);
    }
    REPOTXN_RETURN_IF_ERROR(keep_waiting());
  }
}

absl::Status WriteDrain::RunRounds(KeepWaiting keep_waiting, absl::FunctionRef<bool()> attempt) {
  constexpr Hold kHolds[] = {Hold::kNothing, Hold::kNothing, Hold::kSlowKeys, Hold::kEverything};
  for (size_t round = 0;; ++round) {
    bool has_slow_write = false;
    {
      const storage::MutexLock lock(&mutex_);
      has_slow_write = NoteSlowWrites();
    }
    if (!has_slow_write && attempt()) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(keep_waiting());
    uint64_t first_new = 0;
    {
      const storage::MutexLock lock(&mutex_);
      first_new = next_ticket_;
      hold_ = kHolds[round % std::size(kHolds)];
      hold_begun_ = storage::MonotonicNow();
      hold_until_ = hold_begun_ + 2 * slowest_;
      changed_.SignalAll();
    }
    storage::LogInfo(absl::StrCat("the hand-over waits for slow writes, round ", round + 1));
    REPOTXN_RETURN_IF_ERROR(Await(keep_waiting, [&]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return writes_.empty() || writes_.begin()->first >= first_new;
    }));
  }
}

absl::Status WriteDrain::Run(KeepWaiting keep_waiting, absl::FunctionRef<bool()> attempt) {
  {
    const storage::MutexLock lock(&mutex_);
    ++runs_;
  }
  const absl::Status turn = Await(keep_waiting, [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    return !std::exchange(is_turn_taken_, true);
  });
  absl::Status done = turn.ok() ? RunRounds(keep_waiting, attempt) : turn;
  const storage::MutexLock lock(&mutex_);
  --runs_;
  if (turn.ok()) {
    is_turn_taken_ = false;
    hold_ = Hold::kNothing;
    slowest_ = absl::ZeroDuration();
    slow_keys_.clear();
  }
  changed_.SignalAll();
  return done;
}

bool WriteDrain::is_running() const {
  const storage::MutexLock lock(&mutex_);
  return runs_ > 0;
}

absl::Duration WriteDrain::longest_hold() const {
  const storage::MutexLock lock(&mutex_);
  if (hold_ == Hold::kNothing) return absl::ZeroDuration();
  return std::min(storage::MonotonicNow(), hold_until_) - hold_begun_;
}

void WriteDrain::Interrupt() {
  const storage::MutexLock lock(&mutex_);
  ++interrupts_;
  changed_.SignalAll();
  while (runs_ > 0) changed_.Wait(&mutex_);
  --interrupts_;
}

}  // namespace repotxn::cluster
