// The steps of a transaction that is a body of Store::Run(), between `run` and its last `commit`.
//
// The body is a task of the scheduler, which waits until the scenario gives it the next step.
#ifndef REPOTXN_FUZZ_SCENARIO_STORE_RUN_BODY_H_
#define REPOTXN_FUZZ_SCENARIO_STORE_RUN_BODY_H_

#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "fuzz/scenario/history.h"
#include "fuzz/scenario/run/scheduler.h"

namespace repotxn::scenario {

class RunBody {
 public:
  using Report = std::function<void(const Step&, const std::string& result)>;
  // `scheduler` and the steps must outlive it. `report` gets the result of each step once.
  RunBody(Scheduler* scheduler, const Step* run, Report report)
      : scheduler_(scheduler), steps_{run}, report_(std::move(report)) {}

  void Give(const Step* step) { steps_.push_back(step); }

  // Waits for the next step. Returns null if the body has to end, because another step waits for
  // it.
  const Step* Await() {
    if (steps_.empty()) scheduler_->Yield();
    return steps_.empty() ? nullptr : steps_.front();
  }
  // Ends the step that Await() has returned, if any.
  void Conclude(const std::string& result) {
    if (steps_.empty()) return;
    report_(*steps_.front(), result);
    steps_.pop_front();
  }
  // The same if that is a commit. A body that had to end commits without such a step.
  void ConcludeCommit(const std::string& result) {
    if (!steps_.empty() && IsCommit(steps_.front()->verb)) Conclude(result);
  }
  void SkipRest() {
    while (!steps_.empty()) Conclude(kSkipped);
  }

 private:
  Scheduler* const scheduler_;
  std::deque<const Step*> steps_;
  const Report report_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_STORE_RUN_BODY_H_
