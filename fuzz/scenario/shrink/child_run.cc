#include "fuzz/scenario/shrink/child_run.h"

#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "fuzz/scenario/run/runner.h"
#include "tests/support/temp_directory.h"

namespace repotxn::scenario {
namespace {

constexpr unsigned kChildSecondsMax = 30;

Finding FindingOfDeath(int status, const std::string& errors) {
  if (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM)
    return {"hang", 0, absl::StrCat("it has not ended after ", kChildSecondsMax, " seconds")};
  const std::string end = WIFSIGNALED(status) ? strsignal(WTERMSIG(status))
                                              : absl::StrCat("exit status ", WEXITSTATUS(status));
  // These lines hold no address, so they stay the same while the scenario shrinks.
  for (const absl::string_view line : absl::StrSplit(errors, '\n')) {
    if (absl::StrContains(line, ": check failed: ")) return {std::string(line), 0, end};
    if (!absl::StartsWith(line, "SUMMARY: ")) continue;
    const std::vector<std::string> words = absl::StrSplit(line, absl::MaxSplits(' ', 3));
    if (words.size() == 4) return {absl::StrCat(words[1], " ", words[2]), 0, words[3]};
  }
  return {"crash", 0, end};
}

}  // namespace

absl::StatusOr<std::optional<Finding>> RunInChild(const Scenario& scenario) {
  const int answer = memfd_create("answer", MFD_CLOEXEC);
  const int errors = memfd_create("errors", MFD_CLOEXEC);
  const absl::Cleanup close_both = [answer, errors] {
    close(answer);
    close(errors);
  };
  // A child that dies leaves its store behind.
  const testing::TempDirectory scratch;
  const pid_t child = answer < 0 || errors < 0 ? -1 : fork();
  if (child == 0) {
    alarm(kChildSecondsMax);
    dup2(errors, STDERR_FILENO);
    setenv("TMPDIR", scratch.path().c_str(), /*overwrite=*/1);
    const std::optional<Finding> finding = RunScenario(scenario).finding;
    const std::string end(1, '\0');
    const std::string text =
        finding ? absl::StrCat(finding->kind, end, finding->line, end, finding->detail) : "";
    _exit(write(answer, text.data(), text.size()) < 0 ? 1 : 0);
  }
  int status = 0;
  if (child < 0 || waitpid(child, &status, 0) != child)
    return absl::UnavailableError("cannot run a child process");
  if (status != 0) return FindingOfDeath(status, ContentOfDescriptor(errors));
  const std::vector<std::string> fields =
      absl::StrSplit(ContentOfDescriptor(answer), absl::MaxSplits('\0', 2));
  int line = 0;
  if (fields.size() < 3 || !absl::SimpleAtoi(fields[1], &line)) return std::nullopt;
  return Finding{fields[0], line, fields[2]};
}

std::string ContentOfDescriptor(int descriptor) {
  std::string content;
  std::array<char, 4096> block{};
  while (true) {
    const ssize_t size =
        pread(descriptor, block.data(), block.size(), static_cast<off_t>(content.size()));
    if (size <= 0) return content;
    content.append(block.data(), static_cast<size_t>(size));
  }
}

}  // namespace repotxn::scenario
