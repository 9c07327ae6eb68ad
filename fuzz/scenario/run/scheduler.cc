#include "fuzz/scenario/run/scheduler.h"

#include <utility>

#include "absl/algorithm/container.h"
#include "storage/base/check.h"

namespace repotxn::scenario {
namespace {

constexpr int kBlocksUntilDeadlock = 10'000;
constexpr int kLocksUntilLivelock = 500'000;

PausePoint PointOf(storage::MutexRank rank) {
  using enum storage::MutexRank;
  switch (rank) {
    case kPartition:
      return PausePoint::kPartition;
    case kLog:
      return PausePoint::kLog;
    case kPublish:
      return PausePoint::kPublish;
    case kOverlay:
      return PausePoint::kOverlay;
    case kRegistry:
      return PausePoint::kRegistry;
    case kMetadata:
      return PausePoint::kMetadata;
    case kLeaf:
      return PausePoint::kLeaf;
    case kInnermost:
      return PausePoint::kDisk;
    default:
      return PausePoint::kLatch;
  }
}

}  // namespace

thread_local Scheduler::Task* Scheduler::self_ = nullptr;

Scheduler::Scheduler() {
  self_ = &driver_;
  storage::SetSchedulingHook(this);
}

Scheduler::~Scheduler() {
  FinishAll();
  storage::SetSchedulingHook(nullptr);
  self_ = nullptr;
}

void Scheduler::FinishLane(int lane) {
  blocks_ = locks_ = 0;
  while (lane != 0) {
    const auto earlier =
        absl::c_find_if(tasks_, [lane](const Task& task) { return task.lane == lane; });
    if (earlier == tasks_.end() || Continue(&*earlier, {})) break;
    Block();
  }
}

bool Scheduler::Start(int lane, const Pause& pause, std::function<void()> work) {
  if (pause.count > 0) return StartOnThread(lane, pause, std::move(work));
  FinishLane(lane);
  driver_.passed = {};
  work();
  return true;
}

bool Scheduler::StartOnThread(int lane, const Pause& pause, std::function<void()> work) {
  FinishLane(lane);
  Task* const task = &tasks_.emplace_back();
  task->scheduler = this;
  task->lane = lane;
  task->thread = std::thread([this, task, work = std::move(work)] {
    self_ = task;
    AwaitTurn();
    work();
    task->is_done = true;
    GiveTurn(&driver_);
  });
  return Continue(task, pause);
}

void Scheduler::Resume(const Pause& pause) {
  if (!tasks_.empty()) Continue(&tasks_.front(), pause);
}

void Scheduler::ResumeLane(int lane, const Pause& pause) {
  blocks_ = locks_ = 0;
  const auto task = absl::c_find_if(tasks_, [lane](const Task& each) { return each.lane == lane; });
  REPOTXN_DCHECK(task != tasks_.end());
  Continue(&*task, pause);
}

void Scheduler::FinishAll() {
  while (!tasks_.empty()) Block();
}

bool Scheduler::Continue(Task* task, const Pause& pause) {
  task->pause = pause;
  GiveTurn(task);
  AwaitTurn();
  if (!task->is_done) return false;
  task->thread.join();
  tasks_.remove_if([](const Task& each) { return each.is_done; });
  blocks_ = 0;
  return true;
}

void Scheduler::Block() {
  if (self_ != &driver_) {
    GiveTurn(&driver_);
    AwaitTurn();
    return;
  }
  if (++blocks_ > kBlocksUntilDeadlock) internal::CheckFailed("no deadlock", __FILE__, __LINE__);
  for (Task& task : tasks_) {
    if (Continue(&task, {})) return;
  }
}

void Scheduler::GiveTurn(Task* task) {
  const std::lock_guard lock(turn_mutex_);
  turn_ = task;
  turn_changed_.notify_all();
}

void Scheduler::AwaitTurn() {
  std::unique_lock lock(turn_mutex_);
  turn_changed_.wait(lock, [this] { return turn_ == self_; });
}

bool Scheduler::IsHeld(const storage::Mutex* mutex) const {
  const auto holds = [mutex](const Task& task) {
    return absl::c_any_of(task.held, [mutex](const Held& held) { return held.mutex == mutex; });
  };
  return holds(driver_) || absl::c_any_of(tasks_, holds);
}

void Scheduler::BeforeLock(const storage::Mutex* mutex, storage::MutexRank rank) {
  if (self_ == nullptr) return;
  // Unscheduled threads take leaf mutexes too, so no task pauses while it holds one.
  const bool can_pause =
      self_->held.empty() || self_->held.back().rank < storage::MutexRank::kMetadata;
  if (can_pause) {
    self_->passed.Add(PausePoint::kAny);
    self_->passed.Add(PointOf(rank));
  }
  if (tasks_.empty()) return;
  if (++locks_ > kLocksUntilLivelock) internal::CheckFailed("no busy wait", __FILE__, __LINE__);
  Pause& pause = self_->pause;
  if (pause.count > 0 && can_pause &&
      (pause.point == PausePoint::kAny || pause.point == PointOf(rank)) && --pause.count == 0)
    Block();
  while (IsHeld(mutex)) Block();
}

void Scheduler::PassSink() {
  self_->passed.Add(PausePoint::kSink);
  Pause& pause = self_->pause;
  if (pause.point == PausePoint::kSink && pause.count > 0 && --pause.count == 0)
    self_->scheduler->Block();
}

void Scheduler::AfterLock(const storage::Mutex* mutex, storage::MutexRank rank) {
  if (self_ != nullptr) self_->held.push_back({mutex, rank});
}

void Scheduler::AfterUnlock(const storage::Mutex* mutex) {
  if (self_ == nullptr || self_->held.empty()) return;
  std::erase_if(self_->held, [mutex](const Held& held) { return held.mutex == mutex; });
}

bool Scheduler::Wait(storage::Mutex* mutex,
                     storage::MutexRank rank) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  // At the innermost rank, a task may wait for another that writes a waiting pack. Without one, the
  // wait is for a thread that is not scheduled.
  if (self_ == nullptr || (rank == storage::MutexRank::kInnermost && tasks_.empty())) return false;
  mutex->Unlock();
  Block();
  mutex->Lock();
  return true;
}

}  // namespace repotxn::scenario
