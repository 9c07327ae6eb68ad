#include "protocol/hooks/git_hook.h"

#include <algorithm>
#include <array>
#include <fstream>
#include <memory>
#include <system_error>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "absl/time/clock.h"
#include "protocol/hooks/proc_receive.h"
#include "storage/base/errno_status.h"
#include "storage/child_process.h"
#include "storage/os/child_dialogue.h"
#include "storage/os/descriptor_caches.h"
#include "storage/status_macros.h"

namespace repotxn::protocol {
namespace {

// A filter such as `exec > >(tee log)` passes on a hook's last lines after the hook has ended.
constexpr absl::Duration kHookOutputLinger = absl::Milliseconds(250);

// Object directory that a repository borrows, from the first line of its alternates file; empty
// when there is none. It is quoted as Git needs it in a list that colons separate.
std::string LentObjects(const std::string& directory) {
  std::ifstream file;
  do {
    file.open(absl::StrCat(directory, "/objects/info/alternates"), std::ios::binary);
  } while (!file.is_open() && storage::FreeDescriptorsAfter(errno));
  std::string line;
  std::getline(file, line);
  if (line.starts_with('"') || !absl::StrContains(line, ':')) return line;
  return absl::StrCat("\"", absl::StrReplaceAll(line, {{"\\", "\\\\"}, {"\"", "\\\""}}), "\"");
}

// The hook's file was just written. A child that another thread started meanwhile holds the
// descriptor until its own exec completes, and until then the kernel refuses to run the file.
absl::StatusOr<std::unique_ptr<storage::ChildProcess>> StartHook(
    const storage::ChildOptions& options) {
  constexpr int kAttemptsMax = 200;
  for (int attempt = 1;; ++attempt) {
    auto child = storage::ChildProcess::Start(options);
    const bool is_busy =
        storage::ErrnoOf(child.status()) == static_cast<int>(std::errc::text_file_busy);
    if (!is_busy || attempt == kAttemptsMax) return child;
    absl::SleepFor(absl::Milliseconds(5));
  }
}

// The kernel reports a missing interpreter as if `program` itself were missing.
absl::Status ExplainMissingInterpreter(const std::string& program, absl::Status status) {
  std::array<char, 256> start = {};  // The kernel reads no more.
  std::ifstream(program, std::ios::binary).read(start.data(), start.size() - 1);
  absl::string_view line = start.data();
  if (!absl::ConsumePrefix(&line, "#!")) return status;
  line = line.substr(0, line.find('\n'));
  const bool has_return = absl::ConsumeSuffix(&line, "\r");
  return absl::NotFoundError(absl::StrCat(
      "the interpreter in the #! line was not found: ", absl::StripAsciiWhitespace(line),
      has_return ? " (the line ends with a carriage return; convert the file to LF line ends)"
                 : ""));
}

absl::StatusOr<std::unique_ptr<storage::ChildProcess>> StartHookOrShell(
    storage::ChildOptions options) {
  auto child = StartHook(options);
  if (storage::ErrnoOf(child.status()) == static_cast<int>(std::errc::no_such_file_or_directory)) {
    return ExplainMissingInterpreter(options.argv[0], child.status());
  }
  if (storage::ErrnoOf(child.status()) != static_cast<int>(std::errc::executable_format_error)) {
    return child;
  }
  options.argv.insert(options.argv.begin(), "/bin/sh");
  return StartHook(options);
}

// Returns the end that the hook writes to.
absl::StatusOr<storage::OwnedDescriptor> AddHookOutput(HookOutput take,
                                                       storage::ChildDialogue* dialogue) {
  REPOTXN_ASSIGN_OR_RETURN(storage::Pipe pipe, storage::MakePipe());
  dialogue->outputs.push_back({std::move(pipe.reader), std::move(take)});
  return std::move(pipe.writer);
}

}  // namespace

std::vector<std::string> HookEnvironment(const HookPlace& place) {
  std::vector<std::string> environment = {
      absl::StrCat("GIT_DIR=", place.directory),
      "GIT_CONFIG_GLOBAL=/dev/null",
      "GIT_CONFIG_NOSYSTEM=1",
      "GIT_TERMINAL_PROMPT=0",
      "LC_ALL=C",
      absl::StrCat("PATH=", place.search_path),
      absl::StrCat("REPOTXN_TRANSACTION_ID=", place.transaction_id),
  };
  if (place.is_quarantine) {
    const std::string objects = absl::StrCat(place.directory, "/objects");
    environment.push_back(absl::StrCat("GIT_OBJECT_DIRECTORY=", objects));
    environment.push_back(absl::StrCat("GIT_QUARANTINE_PATH=", objects));
    const std::string lent = LentObjects(place.directory);
    if (!lent.empty()) {
      environment.push_back(absl::StrCat("GIT_ALTERNATE_OBJECT_DIRECTORIES=", lent));
    }
  }
  if (place.has_push_options) {
    environment.push_back(absl::StrCat("GIT_PUSH_OPTION_COUNT=", place.push_options.size()));
    for (size_t i = 0; i < place.push_options.size(); ++i) {
      environment.push_back(absl::StrCat("GIT_PUSH_OPTION_", i, "=", place.push_options[i]));
    }
  }
  environment.insert(environment.end(), place.variables.begin(), place.variables.end());
  std::sort(environment.begin(), environment.end());
  return environment;
}

bool IsServerHookVariable(absl::string_view name) {
  constexpr absl::string_view kNames[] = {
      "GIT_ALTERNATE_OBJECT_DIRECTORIES", "GIT_CONFIG_GLOBAL", "GIT_CONFIG_NOSYSTEM", "GIT_DIR", "GIT_OBJECT_DIRECTORY",
      "GIT_QUARANTINE_PATH", "GIT_TERMINAL_PROMPT", "LC_ALL", "PATH", "REMOTE_ADDR", "REMOTE_USER"};
  return absl::c_linear_search(kNames, name) || absl::StartsWith(name, "GIT_PUSH_OPTION_") ||
         absl::StartsWith(name, "REPOTXN_");
}

absl::StatusOr<bool> CallHook(const HookPlace& place, const HookCall& call, absl::Duration timeout,
                              const HookOutput& output, HookRemains* remains) {
  storage::ChildDialogue dialogue;
  dialogue.input = std::string(call.input);
  dialogue.cancellation = place.cancellation;
  // Both streams share this pipe, so that the client sees them in the order in which they were
  // written.
  REPOTXN_ASSIGN_OR_RETURN(storage::OwnedDescriptor messages, AddHookOutput(output, &dialogue));
  storage::OwnedDescriptor replies;
  if (call.exchange != nullptr) {
    dialogue.input = call.exchange->Greeting();
    dialogue.expects_more_input = true;
    const auto answer = [&](absl::string_view bytes) {
      dialogue.input += call.exchange->Take(bytes);
      dialogue.expects_more_input = !call.exchange->is_over();
    };
    REPOTXN_ASSIGN_OR_RETURN(replies, AddHookOutput(answer, &dialogue));
  }

  storage::ChildOptions options;
  options.argv = {call.program.starts_with('/') ? call.program
                                                : absl::StrCat(place.directory, "/", call.program)};
  options.argv.insert(options.argv.end(), call.arguments.begin(), call.arguments.end());
  options.environment = HookEnvironment(place);
  options.working_directory = place.directory;
  options.stdin_stream = storage::ChildStream::NewPipe();
  options.stdout_stream = storage::ChildStream::To((replies.is_open() ? replies : messages).get());
  options.stderr_stream = storage::ChildStream::To(messages.get());
  REPOTXN_ASSIGN_OR_RETURN(const auto child, StartHookOrShell(std::move(options)));
  messages.Reset();
  replies.Reset();

  const absl::StatusOr<storage::ExitStatus> exit =
      storage::Converse(*child, &dialogue, timeout, kHookOutputLinger);
  if (absl::IsDeadlineExceeded(exit.status())) return absl::DeadlineExceededError("hook timed out");
  REPOTXN_RETURN_IF_ERROR(exit.status());
  if (remains != nullptr) {
    child->ReleaseGroup();
    remains->groups.push_back(child->pid());
    for (storage::ChildDialogue::Output& each : dialogue.outputs) {
      if (each.pipe.is_open()) remains->outputs.push_back(std::move(each.pipe));
    }
  }
  return exit->ok();
}

}  // namespace repotxn::protocol
