#include "fuzz/scenario/minimizer.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>

#include "absl/strings/str_cat.h"
#include "fuzz/scenario/runner.h"

namespace repotxn::scenario {

Scenario Minimize(Scenario scenario, absl::FunctionRef<bool(const Scenario&)> fails) {
  bool has_shrunk = true;
  const auto attempt = [&](absl::FunctionRef<void(Scenario&)> shrink) {
    Scenario smaller = scenario;
    shrink(smaller);
    if (Format(smaller) == Format(scenario) || !fails(smaller)) return;
    scenario = std::move(smaller);
    has_shrunk = true;
  };
  while (std::exchange(has_shrunk, false)) {
    for (int slot = 1; slot <= kTransactionSlots; ++slot) {
      attempt([slot](Scenario& steps) {
        std::erase_if(steps, [slot](const Step& step) { return step.slot == slot; });
      });
    }
    for (size_t i = scenario.size(); i-- > 0;) {
      attempt([i](Scenario& steps) { steps[i].pause = {}; });
      attempt([i](Scenario& steps) { steps.erase(steps.begin() + static_cast<ptrdiff_t>(i)); });
    }
  }
  return scenario;
}

absl::StatusOr<std::string> FindingKindInChild(const Scenario& scenario) {
  constexpr unsigned kSecondsMax = 30;
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) return absl::UnavailableError("cannot create a pipe");
  const pid_t child = fork();
  if (child == 0) {
    alarm(kSecondsMax);
    dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO);
    const std::string kind = RunScenario(scenario).finding.value_or(Finding()).kind;
    _exit(write(ends[1], kind.data(), kind.size()) < 0 ? 1 : 0);
  }
  close(ends[1]);
  std::array<char, 256> kind{};
  const ssize_t size = read(ends[0], kind.data(), kind.size());
  close(ends[0]);
  int status = 0;
  if (child < 0 || waitpid(child, &status, 0) != child || size < 0)
    return absl::UnavailableError("cannot run a child process");
  if (status != 0) return absl::StrCat("crash or hang (wait status ", status, ")");
  return std::string(kind.data(), static_cast<size_t>(size));
}

}  // namespace repotxn::scenario
