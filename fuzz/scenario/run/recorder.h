// Collects what happens during a scenario: the history for the checker, and a trace for people.
// It is also the store's clock, which moves only when the scenario says so.
#ifndef REPOTXN_FUZZ_SCENARIO_RECORDER_H_
#define REPOTXN_FUZZ_SCENARIO_RECORDER_H_

#include <optional>
#include <ostream>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "fuzz/scenario/history.h"
#include "fuzz/scenario/store/faults.h"
#include "fuzz/scenario/vocabulary.h"
#include "storage/clock.h"

namespace repotxn::scenario {

class Recorder final : public storage::Clock {
 public:
  // `trace` may be null.
  explicit Recorder(std::ostream* trace) : trace_(trace) {}

  absl::Time Now() override { return kScenarioEpoch + now_.clock; }
  absl::Duration Monotonic() override { return now_.clock; }
  void Advance(absl::Duration by) { now_.clock += by; }
  Moment Tick() {
    ++now_.tick;
    return now_;
  }

  History& history() { return history_; }
  RepositoryNames& names() { return names_; }
  Faults& faults() { return faults_; }
  // WordOf(), or kFailed if a fault explains the status.
  std::string WordFor(const absl::Status& status) const;
  // Ends a call that has returned `status`.
  void Conclude(const absl::Status& status, Call* call);

  bool is_tracing() const { return trace_ != nullptr; }
  // Adds a line of detail to the next step that is printed.
  void Explain(const std::string& text);
  void Explain(const absl::Status& status);
  void Print(const Step& step, const std::string& result);

  // Keeps the first finding.
  void Report(Finding finding);
  // Reports a failure of a call that must succeed, unless a fault explains it. Returns status.ok().
  bool Require(const absl::Status& status, const std::string& what, int line);
  const std::optional<Finding>& finding() const { return finding_; }

 private:
  std::ostream* const trace_;
  Moment now_;
  History history_;
  RepositoryNames names_;
  Faults faults_;
  std::string details_;
  std::optional<Finding> finding_;
};

}  // namespace repotxn::scenario

#endif  // REPOTXN_FUZZ_SCENARIO_RECORDER_H_
