// Interleaves calls deterministically through the hook in storage/base/sync.h.
//
// A task that is to pause gets a thread of its own, but only one thread runs at any time. A task
// pauses just before it acquires a mutex. When the driver would block on a paused task, the paused
// tasks are resumed, oldest first, until it can continue.
//
// At most one scheduler exists at a time. Only the thread that created it calls its methods.
#ifndef REPOTXN_FUZZ_SCENARIO_SCHEDULER_H_
#define REPOTXN_FUZZ_SCENARIO_SCHEDULER_H_

#include <condition_variable>
#include <functional>
#include <list>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "fuzz/scenario/language.h"
#include "storage/base/sync.h"

namespace repotxn::scenario {

class Scheduler final : private storage::SchedulingHook {
 public:
  // While it lives, the calling task's mutex acquisitions do not count towards its pause.
  class NoPause {
   public:
    NoPause() : saved_(std::exchange(self_->pause, {})), passed_(self_->passed) {}
    ~NoPause() {
      self_->pause = saved_;
      self_->passed = passed_;
    }

   private:
    const Pause saved_;
    const PointCounts passed_;
  };

  Scheduler();
  ~Scheduler() override;

  // Runs `work` until it ends, reaches `pause` or blocks. An earlier task of the same nonzero
  // `lane` is finished first. Returns whether it has ended.
  bool Start(int lane, const Pause& pause, std::function<void()> work);
  // The same for work that may call Yield().
  bool StartOnThread(int lane, const Pause& pause, std::function<void()> work);
  // Continues the unfinished task of `lane`.
  void ResumeLane(int lane, const Pause& pause);
  // Called by a task, which then waits as at a pause.
  void Yield() { Block(); }
  // Called by the sink of a stream, where a task can pause as a slow client does.
  static void PassSink();
  // The points that the calling task has passed since it last asked.
  static PointCounts TakePassedPoints() { return std::exchange(self_->passed, {}); }
  // Continues the oldest unfinished task, if any.
  void Resume(const Pause& pause);
  void FinishAll();
  bool is_idle() const { return tasks_.empty(); }

 private:
  struct Held {
    const storage::Mutex* mutex;
    storage::MutexRank rank;
  };
  struct Task {
    Scheduler* scheduler = nullptr;  // Null for the driver, which never pauses.
    int lane = 0;
    Pause pause;
    PointCounts passed;
    bool is_done = false;
    std::vector<Held> held;
    std::thread thread;
  };

  void OnSchedulingPoint() override {}
  void BeforeLock(const storage::Mutex* mutex, storage::MutexRank rank) override;
  void AfterLock(const storage::Mutex* mutex, storage::MutexRank rank) override;
  void AfterUnlock(const storage::Mutex* mutex) override;
  bool Wait(storage::Mutex* mutex, storage::MutexRank rank) override;

  void FinishLane(int lane);
  bool IsHeld(const storage::Mutex* mutex) const;
  // Lets another thread run because this one cannot continue.
  void Block();
  // Runs `task` until it gives the turn back. Returns whether it has ended.
  bool Continue(Task* task, const Pause& pause);
  void GiveTurn(Task* task);
  void AwaitTurn();

  // Null on threads that are not scheduled, such as those that feed a Git process.
  static thread_local Task* self_;

  Task driver_;
  std::list<Task> tasks_;
  int blocks_ = 0;  // of the driver since a task last started or ended
  int locks_ = 0;   // acquired beside an unfinished task since a task last started
  std::mutex turn_mutex_;
  std::condition_variable turn_changed_;
  Task* turn_ = &driver_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_SCHEDULER_H_
