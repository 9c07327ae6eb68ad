#include "protocol/hooks/hook_turns.h"

#include <algorithm>
#include <cstddef>

#include "absl/time/clock.h"
#include "storage/clock.h"

namespace repotxn::protocol {
namespace {

// How long one holder can keep the next push waiting, if its hooks have not run yet or do write.
constexpr absl::Duration kFirstTurnPatience = absl::Seconds(1);
constexpr absl::Duration kWriterTurnPatience = absl::Seconds(10);
constexpr absl::Duration kTurnWaitMax = absl::Minutes(1);
constexpr size_t kHookLinesMax = 10'000;

}  // namespace

void HookTurns::Leave(const Turn* turn, Line* line) {
  if (!line->turns.empty() && line->turns.front() == turn) {
    line->held_since = storage::Clock::System()->Monotonic();
  }
  std::erase(line->turns, turn);
}

HookTurns::Turn::Turn(HookTurns* turns, const RepositoryId& id, Phase phase, absl::Time deadline,
                      const storage::CancellationToken& cancellation)
    : turns_(turns), id_(id), phase_(phase) {
  storage::Clock* const clock = storage::Clock::System();
  const absl::Duration end = clock->Monotonic() + std::min(kTurnWaitMax, deadline - absl::Now());
  const storage::CancellationWaker waker({.cancellation = cancellation}, &turns_->mutex_,
                                         &turns_->changed_);
  const storage::MutexLock lock(&turns_->mutex_);
  if (turns_->lines_.size() > kHookLinesMax) {
    std::erase_if(turns_->lines_, [](const auto& entry) { return entry.second.turns.empty(); });
  }
  if (turns_->lines_[id].turns.empty()) turns_->lines_[id].held_since = clock->Monotonic();
  turns_->lines_[id].turns.push_back(this);
  while (true) {
    Line& line = turns_->lines_[id];
    const auto place = std::find(line.turns.begin(), line.turns.end(), this);
    // Its turn came and was taken over before this thread woke up.
    if (place == line.turns.end()) return;
    const Habit habit = line.habits[static_cast<size_t>(phase)];
    const absl::Duration now = clock->Monotonic();
    was_needed_ = habit != Habit::kReads;
    if (!was_needed_ || now >= end || cancellation.stop_requested()) {
      Leave(this, &line);
      turns_->changed_.SignalAll();
      return;
    }
    if (place == line.turns.begin()) return;
    const absl::Duration overdue =
        line.held_since + (habit == Habit::kWrites ? kWriterTurnPatience : kFirstTurnPatience);
    const bool is_next = line.turns[1] == this;
    if (is_next && now >= overdue) {
      Leave(line.turns.front(), &line);
      turns_->changed_.SignalAll();
    } else {
      turns_->changed_.WaitFor(&turns_->mutex_, (is_next ? std::min(overdue, end) : end) - now);
    }
  }
}

HookTurns::Turn::~Turn() {
  const storage::MutexLock lock(&turns_->mutex_);
  Leave(this, &turns_->lines_[id_]);
  turns_->changed_.SignalAll();
}

void HookTurns::Turn::NoteRun(bool has_written) {
  const storage::MutexLock lock(&turns_->mutex_);
  Habit& habit = turns_->lines_[id_].habits[static_cast<size_t>(phase_)];
  if (habit != Habit::kWrites) habit = has_written ? Habit::kWrites : Habit::kReads;
}

}  // namespace repotxn::protocol
