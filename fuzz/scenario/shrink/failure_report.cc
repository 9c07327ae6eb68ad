#include "fuzz/scenario/shrink/failure_report.h"

#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <functional>
#include <iostream>
#include <iterator>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "fuzz/scenario/run/runner.h"
#include "fuzz/scenario/shrink/child_run.h"
#include "fuzz/scenario/shrink/minimizer.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"

namespace repotxn::scenario {
namespace {

// Far more than any scenario takes under a sanitizer on a busy machine.
constexpr unsigned kSuspectSecondsMax = 180;

std::string ShellWord(const std::string& word) {
  const bool is_plain = std::ranges::all_of(word, [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '/' || c == '.' || c == '-' || c == '_';
  });
  return is_plain ? word : absl::StrCat("'", absl::StrReplaceAll(word, {{"'", "'\\''"}}), "'");
}

std::string VariableOrEmpty(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

std::filesystem::path OwnProgram() {
  std::error_code error;
  const std::filesystem::path program = std::filesystem::read_symlink("/proc/self/exe", error);
  return error ? "repotxn-scenario" : program;
}

absl::Status SaveAndPrint(const Scenario& scenario, const std::string& finding,
                          std::filesystem::path path) {
  const std::string text = SavedForm(scenario, finding);
  std::string command;
  if (const std::string bug = VariableOrEmpty("REPOTXN_PLANT"); !bug.empty())
    absl::StrAppend(&command, "REPOTXN_PLANT=", ShellWord(bug), " ");
  if (const std::string git = VariableOrEmpty("REPOTXN_CURRENT_GIT");
      !git.empty() && NeedsCurrentGit(scenario))
    absl::StrAppend(&command, "REPOTXN_CURRENT_GIT=", ShellWord(git), " ");
  std::cout << text << std::flush;
  std::error_code error;
  if (path.empty()) {
    // The name follows from the content, so processes that fail at once keep their files apart.
    path =
        OwnProgram().parent_path() / "findings" /
        absl::StrCat(absl::Hex(std::hash<std::string>()(text) >> 32, absl::kZeroPad8), ".scenario");
    std::filesystem::create_directories(path.parent_path(), error);
  }
  if (!(std::ofstream(path) << text << std::flush))
    return absl::UnavailableError(absl::StrCat("cannot write ", path.string()));
  std::cout << "reproduce: " << command << ShellWord(OwnProgram()) << " run "
            << ShellWord(std::filesystem::absolute(path, error)) << std::endl;
  return absl::OkStatus();
}

absl::Status ReportSuspect(const std::string& text) {
  const size_t comment = text.find(kFindingComment);
  REPOTXN_ASSIGN_OR_RETURN(const Scenario scenario, Parse(text.substr(0, comment)));
  std::cout << text.substr(0, text.find('\n') + 1);
  absl::Status reported = ReportFailure(scenario, "");
  if (!absl::IsFailedPrecondition(reported)) return reported;
  const std::string finding = comment == std::string::npos
                                  ? "crash or hang"
                                  : text.substr(comment + std::strlen(kFindingComment));
  return SaveAndPrint(scenario, finding + "\nIt has failed once, but passes in a new process.", "");
}

}  // namespace

bool NeedsCurrentGit(const Scenario& scenario) {
  return NeedsGit(scenario) &&
         std::ranges::any_of(scenario, [](const Step& step) { return TakesFormat(step.verb); });
}

std::string SavedForm(const Scenario& scenario, const std::string& finding) {
  std::string text = absl::StrCat(Format(scenario), kFindingComment,
                                  absl::StrReplaceAll(finding, {{"\n", "\n# "}}), "\n");
  if (const std::string bug = VariableOrEmpty("REPOTXN_PLANT"); !bug.empty())
    absl::StrAppend(&text, kPlantComment, bug, "\n");
  return text;
}

absl::Status ReportFailure(const Scenario& scenario, const std::string& path) {
  REPOTXN_ASSIGN_OR_RETURN(const Failure failure, MinimizeFailure(scenario));
  return SaveAndPrint(failure.scenario, Format(failure.finding), path);
}

void Suspect::Set(const Scenario& scenario, absl::string_view source) {
  Write(absl::StrCat("# from ", source, "\n", Format(scenario)));
  alarm(kSuspectSecondsMax);
}

void Suspect::Convict(const Scenario& scenario, absl::string_view source, const Finding& finding) {
  Write(absl::StrCat("# from ", source, "\n", Format(scenario), kFindingComment, Format(finding)));
}

void Suspect::Write(const std::string& text) {
  Clear();
  [[maybe_unused]] const ssize_t written = pwrite(descriptor_, text.data(), text.size(), 0);
  REPOTXN_DCHECK(written == std::ssize(text));
}

void Suspect::Clear() {
  alarm(0);
  [[maybe_unused]] const int truncated = ftruncate(descriptor_, 0);
  REPOTXN_DCHECK(truncated == 0);
}

int RunAndReport(absl::FunctionRef<int(Suspect&)> work) {
  const int descriptor = memfd_create("suspect", MFD_CLOEXEC);
  std::cout.flush();
  const pid_t child = descriptor < 0 ? -1 : fork();
  if (child == 0) {
    // Whoever ends the program means the work.
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    Suspect suspect(descriptor);
    // The handlers at exit include the check for leaks.
    std::exit(work(suspect));
  }
  int status = 0;
  if (child < 0 || waitpid(child, &status, 0) != child) {
    std::cerr << "repotxn-scenario: cannot run a child process\n";
    return 2;
  }
  const std::string text = ContentOfDescriptor(descriptor);
  close(descriptor);
  if (status != 0 && !text.empty()) {
    if (const absl::Status reported = ReportSuspect(text); !reported.ok())
      std::cerr << "repotxn-scenario: " << reported.message() << "\n";
  }
  return WIFEXITED(status) ? WEXITSTATUS(status) : 1;
}

}  // namespace repotxn::scenario
