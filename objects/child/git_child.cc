#include "objects/git_child.h"

#include <algorithm>
#include <map>
#include <memory>
#include <stop_token>
#include <thread>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_launch.h"
#include "objects/child/git_program.h"
#include "objects/child/pack_threads.h"
#include "storage/base/guarded_call.h"
#include "storage/base/thread.h"
#include "storage/child_process.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"

namespace repotxn::objects {
namespace {

constexpr absl::string_view kNowhere = "/dev/null";
constexpr size_t kChunkBytes = 64 << 10;

absl::Status Validate(const GitCommand& command) {
  if (!absl::StartsWith(command.repository, "/") ||
      command.repository.find('\n') != std::string::npos) {
    return absl::InvalidArgumentError(
        "invalid repository for a Git process: expected an absolute path without newlines");
  }
  if (!command.hooks_path.empty() && command.hooks_path[0] != '/') {
    return absl::InvalidArgumentError(
        "invalid hooks path for a Git process: expected an absolute path");
  }
  if (command.program.empty() || command.arguments.empty() ||
      absl::StartsWith(command.arguments[0], "-")) {
    return absl::InvalidArgumentError("invalid Git command: expected a program, and a subcommand before any option");
  }
  for (const auto& [name, value] : command.environment) {
    if (name.empty() || name.find('=') != std::string::npos ||
        absl::StartsWith(name, "GIT_CONFIG")) {
      return absl::InvalidArgumentError("environment variable is not allowed for a Git process");
    }
  }
  for (const std::string& setting : command.settings) {
    if (setting.find('=') == std::string::npos || absl::StartsWithIgnoreCase(setting, "include")) {
      return absl::InvalidArgumentError("configuration setting is not allowed for a Git process");
    }
  }
  return absl::OkStatus();
}

absl::StatusOr<GitResult> ResultOf(storage::ChildOutput output, const storage::CancellationToken& cancellation) {
  if (output.exit.was_signalled && cancellation.stop_requested()) return absl::CancelledError("Git process was cancelled");
  GitResult result;
  result.exit_code = output.exit.was_signalled ? 128 + output.exit.code : output.exit.code;
  result.output = std::move(output.out);
  result.errors = std::move(output.err);
  return result;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> ClosedArguments(const GitCommand& command) {
  REPOTXN_RETURN_IF_ERROR(Validate(command));
  std::vector<std::string> settings = {
      "core.alternateRefsPrefixes=refs/none",
      absl::StrCat("core.hooksPath=",
                   command.hooks_path.empty() ? kNowhere : absl::string_view(command.hooks_path)),
      "core.logAllRefUpdates=false",
      "core.fsync=none",
      // New trees are limited to Git's default, but deeper ones that are stored must stay readable.
      "core.maxTreeDepth=16384",
      "core.fsmonitor=false",
      "core.untrackedCache=false",
      "core.attributesFile=/dev/null",
      "core.excludesFile=/dev/null",
      "core.sshCommand=false",
      "core.askPass=false",
      "core.editor=false",
      "core.pager=cat",
      "credential.helper=",
      "gpg.program=false",
      PackThreadsSetting(OwnPackThreadsIn(command.repository)),
      "grep.threads=1",
      "index.threads=1",
      "gc.auto=0",
      "gc.autoDetach=false",
      "receive.autogc=false",
      "maintenance.auto=false",
      "fetch.writeCommitGraph=false",
      absl::StrCat("safe.directory=", command.repository),
  };
  if (command.is_check) {
    settings.push_back("core.commitGraph=false");
    settings.push_back("core.multiPackIndex=false");
  }
  settings.insert(settings.end(), command.settings.begin(), command.settings.end());
  std::vector<std::string> arguments = {command.program == "git" ? GitProgram() : command.program};
  for (std::string& setting : settings) {
    arguments.push_back("-c");
    arguments.push_back(std::move(setting));
  }
  arguments.insert(arguments.end(), command.arguments.begin(), command.arguments.end());
  return arguments;
}

absl::StatusOr<std::vector<std::string>> ClosedEnvironment(const GitCommand& command) {
  REPOTXN_RETURN_IF_ERROR(Validate(command));
  // Git takes and frees some hundred kilobytes for each object that it compresses, and glibc may return them to the kernel and
  // take them again each time: 497 ms of a `pack-objects` that needs 40. The thresholds are the highest that glibc sets by itself
  // (mallopt(3), M_MMAP_THRESHOLD); a child may keep so much that it has freed until it ends.
  std::map<std::string, std::string> variables = {
      {"GIT_ALLOW_PROTOCOL", "none"},
      {"GIT_ATTR_NOSYSTEM", "1"},
      {"GIT_CONFIG_GLOBAL", "/dev/null"},
      {"GIT_CONFIG_NOSYSTEM", "1"},
      {"GIT_DIR", command.repository},
      {"GIT_NO_LAZY_FETCH", "1"},
      {"GIT_OPTIONAL_LOCKS", "0"},
      {"GIT_TERMINAL_PROMPT", "0"},
      {"HOME", "/nonexistent"},
      {"LC_ALL", "C"},
      {"MALLOC_MMAP_THRESHOLD_", "33554432"},
      {"MALLOC_TRIM_THRESHOLD_", "67108864"},
      {"PATH", GitSearchPath()},
      {"TZ", "UTC"},
      {"XDG_CONFIG_HOME", "/nonexistent"},
  };
  if (command.is_check) variables["GIT_NO_REPLACE_OBJECTS"] = "1";
  for (const auto& [name, value] : command.environment) variables[name] = value;
  std::vector<std::string> environment;
  environment.reserve(variables.size());
  for (const auto& [name, value] : variables) environment.push_back(absl::StrCat(name, "=", value));
  return environment;
}

InputSource TextSource(std::string text) {
  auto rest = std::make_shared<std::string>(std::move(text));
  auto at = std::make_shared<size_t>(0);
  return [rest, at](absl::Span<char> out) -> absl::StatusOr<size_t> {
    const size_t n = rest->copy(out.data(), out.size(), *at);
    *at += n;
    return n;
  };
}

absl::Status FeedChild(const InputSource& input, storage::OwnedDescriptor pipe) {
  std::string chunk(kChunkBytes, '\0');
  for (;;) {
    // The caller is a thread of ours, or has one that it must join.
    const auto read = [&] { return input(absl::MakeSpan(&chunk[0], chunk.size())); };
    REPOTXN_ASSIGN_OR_RETURN(const size_t got, storage::GuardedCall("the input source", read));
    if (got == 0) return absl::OkStatus();
    const absl::Status written =
        storage::WriteDescriptor(pipe.get(), absl::string_view(chunk.data(), got));
    // The child is gone or wants no more; its exit code and its errors tell why.
    if (absl::IsUnavailable(written)) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(written);
  }
}

absl::StatusOr<GitResult> RunGit(const GitCommand& command, InputSource input,
                                 const RunLimits& limits) {
  storage::ChildOptions options;
  REPOTXN_ASSIGN_OR_RETURN(options.argv, ClosedArguments(command));
  REPOTXN_ASSIGN_OR_RETURN(options.environment, ClosedEnvironment(command));
  options.working_directory = command.repository;
  options.stdout_stream = storage::ChildStream::NewPipe();
  options.stderr_stream = storage::ChildStream::NewPipe();
  if (command.lock_fd >= 0) options.inherited_descriptors.push_back(command.lock_fd);
  if (limits.address_space_bytes_max > 0)
    options.limits.push_back({storage::ChildLimit::Resource::kAddressSpaceBytes, limits.address_space_bytes_max});
  storage::Pipe pipe;
  if (input) {
    REPOTXN_ASSIGN_OR_RETURN(pipe, storage::MakePipe());
    options.stdin_stream = storage::ChildStream::To(pipe.reader.get());
  }
  REPOTXN_ASSIGN_OR_RETURN(const std::unique_ptr<storage::ChildProcess> child,
                           storage::ChildProcess::Start(options));
  pipe.reader.Reset();
  const std::stop_callback call_off(command.cancellation, [&child] { child->KillGroup(); });
  const storage::CommunicateLimits output_limits{static_cast<size_t>(limits.output_bytes_max),
                                                 static_cast<size_t>(limits.error_bytes_max)};
  if (!input) {
    REPOTXN_ASSIGN_OR_RETURN(storage::ChildOutput output,
                             child->Communicate("", output_limits, limits.timeout));
    return ResultOf(std::move(output), command.cancellation);
  }

  // Output is drained by a second thread, or a child that says much while it reads would stop us
  // both. The source is asked in the caller's thread.
  absl::StatusOr<storage::ChildOutput> output = absl::UnknownError("not run");
  std::thread drain;
  REPOTXN_RETURN_IF_ERROR(storage::StartThread(&drain, [&] { output = child->Communicate("", output_limits, limits.timeout); }));
  const absl::Status fed = FeedChild(input, std::move(pipe.writer));
  if (!fed.ok()) child->KillGroup();
  drain.join();
  REPOTXN_RETURN_IF_ERROR(fed);
  if (!output.ok()) return output.status();
  return ResultOf(*std::move(output), command.cancellation);
}

}  // namespace repotxn::objects
