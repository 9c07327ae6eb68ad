#include "objects/child/git_program.h"

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "objects/git_child.h"
#include "storage/os/host_paths.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr absl::string_view kSystemSearchPath = "/usr/local/bin:/usr/bin:/bin";
constexpr std::pair<int, int> kOldestGit = {2, 39};

std::atomic<int> git_requirement_waivers = 0;

// Returns `search_path`, with the directory of `git` in front unless a lookup finds it anyway.
std::string SearchPathLeadingTo(const std::string& git, absl::string_view search_path) {
  if (storage::IsSameHostFile(storage::FindExecutable("git", search_path).value_or(""), git)) {
    return std::string(search_path);
  }
  return absl::StrCat(git.substr(0, git.rfind('/')), ":", search_path);
}

struct ProgramChoice {
  std::string program = "git";
  std::string git_search_path = std::string(kSystemSearchPath);
  std::string hook_search_path = storage::ProcessSearchPath();
  std::shared_ptr<const absl::flat_hash_set<std::string>> fsck_ids;  // null until first needed
  std::optional<std::pair<int, int>> version;
};

// `git` is the absolute path of a file named git that belongs to `program`. Both are empty if the
// host has no Git.
ProgramChoice ChooseProgram(const std::string& program, const std::string& git) {
  ProgramChoice choice;
  if (choice.hook_search_path.empty()) choice.hook_search_path = choice.git_search_path;
  if (program.empty()) return choice;
  choice.git_search_path = SearchPathLeadingTo(git, choice.git_search_path);
  choice.hook_search_path = SearchPathLeadingTo(git, choice.hook_search_path);
  if (choice.git_search_path != kSystemSearchPath || program != git) choice.program = program;
  return choice;
}

ProgramChoice DefaultProgram() {
  const std::string search_path =
      absl::StrCat(storage::ProcessSearchPath(), ":", kSystemSearchPath);
  const std::string git = storage::FindExecutable("git", search_path).value_or("");
  return ChooseProgram(git, git);
}

struct SharedProgramChoice {
  std::mutex mutex;
  ProgramChoice choice = DefaultProgram();
};

SharedProgramChoice& TheProgramChoice() {
  static auto* const shared = new SharedProgramChoice;
  return *shared;
}

ProgramChoice CurrentProgramChoice() {
  SharedProgramChoice& shared = TheProgramChoice();
  const std::lock_guard lock(shared.mutex);
  return shared.choice;
}

// The output of a command that needs no repository.
absl::StatusOr<std::string> AskProgram(const std::string& program,
                                       std::vector<std::string> arguments) {
  GitCommand command;
  command.repository = "/";
  command.program = program;
  command.arguments = std::move(arguments);
  REPOTXN_ASSIGN_OR_RETURN(GitResult result,
                           RunGit(command, nullptr, {.timeout = absl::Seconds(30)}));
  if (result.exit_code == 0) return std::move(result.output);
  return absl::FailedPreconditionError(
      absl::StrCat("`git ", command.arguments[0], "` exited with status ", result.exit_code));
}

// Fails for a version below kOldestGit.
absl::StatusOr<std::pair<int, int>> AskForVersion(const std::string& program) {
  REPOTXN_ASSIGN_OR_RETURN(const std::string output, AskProgram(program, {"version"}));
  absl::string_view text = absl::StripAsciiWhitespace(output);
  const bool is_git = absl::ConsumePrefix(&text, "git version ");
  const std::vector<absl::string_view> parts = absl::StrSplit(text, '.');
  std::pair<int, int> version;
  if (is_git && parts.size() >= 2 && absl::SimpleAtoi(parts[0], &version.first) &&
      absl::SimpleAtoi(parts[1], &version.second) && version >= kOldestGit) {
    return version;
  }
  return absl::FailedPreconditionError(
      absl::StrCat("its version is \"", absl::CHexEscape(text.substr(0, 40)), "\": expected Git ",
                   kOldestGit.first, ".", kOldestGit.second, " or later"));
}

}  // namespace

absl::Status SetGitProgram(const std::string& path) {
  const std::string failure = absl::StrCat("cannot use \"", absl::CHexEscape(path), "\" as Git: ");
  const std::optional<std::string> program = storage::FindExecutable(
      path, absl::StrCat(storage::ProcessSearchPath(), ":", kSystemSearchPath));
  if (!program) return absl::NotFoundError(absl::StrCat(failure, "expected an executable file"));
  const absl::StatusOr<std::pair<int, int>> version = AskForVersion(*program);
  if (!version.ok()) {
    return absl::FailedPreconditionError(absl::StrCat(failure, version.status().message()));
  }
  std::string git = *program;
  if (!absl::EndsWith(git, "/git")) {
    // Hooks call it by the name git, which it has in its directory of subcommands. Git puts that
    // directory in the environment of an alias.
    GitCommand command;
    command.repository = "/";
    command.program = *program;
    command.settings = {"alias.where=!printf %s \"$GIT_EXEC_PATH\""};
    command.arguments = {"where"};
    REPOTXN_ASSIGN_OR_RETURN(const GitResult result, RunGit(command, nullptr, {}));
    if (absl::StartsWith(result.output, "/")) git = result.output + "/git";
  }
  ProgramChoice choice = ChooseProgram(*program, git);
  choice.version = *version;
  SharedProgramChoice& shared = TheProgramChoice();
  const std::lock_guard lock(shared.mutex);
  shared.choice = std::move(choice);
  return absl::OkStatus();
}

std::string GitProgram() { return CurrentProgramChoice().program; }
std::string GitSearchPath() { return CurrentProgramChoice().git_search_path; }
std::string HookSearchPath() { return CurrentProgramChoice().hook_search_path; }

GitRequirementWaiver::GitRequirementWaiver() { ++git_requirement_waivers; }
GitRequirementWaiver::~GitRequirementWaiver() { --git_requirement_waivers; }

absl::Status RequireGit(std::pair<int, int> oldest, absl::string_view purpose) {
  if (oldest <= kOldestGit || git_requirement_waivers > 0) return absl::OkStatus();
  ProgramChoice choice = CurrentProgramChoice();
  // Git may have been upgraded since it was found too old, as the error advises.
  if (!choice.version || *choice.version < oldest) {
    REPOTXN_ASSIGN_OR_RETURN(choice.version, AskForVersion(choice.program));
    SharedProgramChoice& shared = TheProgramChoice();
    const std::lock_guard lock(shared.mutex);
    if (shared.choice.program == choice.program) shared.choice.version = choice.version;
  }
  if (*choice.version >= oldest) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      purpose, " needs Git ", oldest.first, ".", oldest.second, " or later, but this is Git ",
      choice.version->first, ".", choice.version->second,
      ": upgrade it, or start repotxnd or `repotxn --store` with --git-program"));
}

absl::StatusOr<bool> IsFsckMessageId(absl::string_view name) {
  const ProgramChoice choice = CurrentProgramChoice();
  if (choice.fsck_ids != nullptr) return choice.fsck_ids->contains(name);
  REPOTXN_ASSIGN_OR_RETURN(const std::string keys,
                           AskProgram(choice.program, {"help", "--config"}));
  auto ids = std::make_shared<absl::flat_hash_set<std::string>>();
  for (absl::string_view key : absl::StrSplit(keys, '\n')) {
    if (absl::ConsumePrefix(&key, "receive.fsck.")) ids->insert(absl::AsciiStrToLower(key));
  }
  ids->erase("skiplist");
  if (ids->empty()) return absl::FailedPreconditionError("Git lists no fsck message ids");
  SharedProgramChoice& shared = TheProgramChoice();
  const std::lock_guard lock(shared.mutex);
  if (shared.choice.program == choice.program) shared.choice.fsck_ids = ids;
  return ids->contains(name);
}

}  // namespace repotxn::objects
