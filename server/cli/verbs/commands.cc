#include "server/cli/verbs/commands.h"

#include <cerrno>
#include <iostream>
#include <optional>
#include <system_error>

#include "absl/strings/str_cat.h"
#include "objects/git_child.h"
#include "server/cli/base/answer.h"
#include "server/cli/base/command_stream.h"
#include "server/cli/base/interruption.h"
#include "server/cli/base/progress_line.h"
#include "server/cli/base/session.h"
#include "server/cli/verbs/help.h"
#include "server/cli/verbs/store_verbs.h"
#include "server/cli/verbs/verb_context.h"
#include "storage/base/client_message.h"
#include "storage/bucket.h"
#include "storage/log.h"
#include "storage/os/standard_streams.h"
#include "txn/format/lost_race.h"
#include "txn/state/usability.h"

namespace repotxn::cli {
namespace {

Outcome Dispatch(const CommandLine& command, std::ostream& out, std::ostream& err) {
  if (!command.bucket_endpoint.empty()) storage::SetDefaultBucketEndpoint(command.bucket_endpoint);
  if (!command.git_program.empty()) {
    const absl::Status chosen = objects::SetGitProgram(command.git_program);
    if (!chosen.ok()) return {ExitCode::kUsage, chosen};
  }
  const std::string root = AbsoluteStorePath(command.store);
  switch (command.verb) {
    case Verb::kHelp:
      out << HelpFor(command.topic).value_or(UsageText());
      return {};
    case Verb::kVersion:
      out << VersionText();
      return {};
    case Verb::kAdmin:
      return RunAdminVerb(command, root, out, err);
    case Verb::kStore:
      return command.store_verb->run(command, root, out);
  }
  return {ExitCode::kUsage, absl::InvalidArgumentError("unknown command")};
}

// Details of an error (who holds the store, which ref, what was expected) travel as payloads.
std::string Details(const absl::Status& status) {
  std::string details;
  status.ForEachPayload([&](absl::string_view url, const absl::Cord& payload) {
    if (url == txn::kUnusablePayload || url == txn::kLostRacePayload || url == storage::kClientMessagePayload) return;
    absl::StrAppend(&details, details.empty() ? " (" : ", ", url.substr(url.rfind('/') + 1), " ",
                    Printable(std::string(payload)));
  });
  return details.empty() ? details : details + ")";
}

// The other verbs open no store, so a signal can simply end them.
bool IsInterruptible(const CommandLine& command) {
  return command.verb == Verb::kAdmin || (command.verb == Verb::kStore && command.store_verb->opens_store);
}

std::string StateAfterInterruption(const CommandLine& command) {
  if (!command.server.empty()) return "the server stops a long command at its next safe point and keeps finished steps";
  return absl::StrCat(command.store.empty() ? "" : "the store is closed; ",
                      "finished steps are kept, and the command can be run again");
}

}  // namespace

ExitCode RunCommand(const CommandLine& command, std::ostream& out, std::ostream& err) {
  ProgressLine line(&err == &std::cerr && storage::IsErrorTerminal() ? &err : nullptr);
  CommandStream answers(&out, &line);
  CommandStream complaints(&err, &line);
  CommandLine running = command;
  if (!running.progress) running.progress = [&line](const storage::Progress& progress) { line.Update(progress); };
  std::optional<Interruption> interruption;
  if (!running.cancellation.stop_possible() && IsInterruptible(command)) {
    running.cancellation = interruption.emplace().token();
  }
  const Outcome outcome = Dispatch(running, answers, complaints);
  const bool is_interrupted = interruption && Interruption::signal_number() != 0 && outcome.code != ExitCode::kOk;
  if (!outcome.status.ok()) {
    if (command.json) WriteJson(answers, Json{{"error", ErrorToJson(outcome.status)}});
    const bool is_about_store =
        outcome.code == ExitCode::kCannotOpen && !command.store.empty() && !absl::IsCancelled(outcome.status);
    // The line about the interruption says it all.
    if (!is_interrupted || command.server.empty() || !absl::IsCancelled(outcome.status)) {
      complaints << "repotxn: " << (is_about_store ? "cannot open the store: " : "")
                 << Printable(std::string(outcome.status.message())) << Details(outcome.status) << "\n";
    }
  }
  answers.flush();
  if (is_interrupted) {
    complaints << "repotxn: interrupted; " << StateAfterInterruption(command) << "\n";
    return ExitCode::kInterrupted;
  }
  const int error = answers.write_error();
  if (error != 0 && error != EPIPE) {
    complaints << "repotxn: cannot write the output: " << std::generic_category().message(error) << "\n";
  }
  if (error == 0 || outcome.code != ExitCode::kOk) return outcome.code;
  return error == EPIPE ? ExitCode::kPipeClosed : ExitCode::kOutputLost;
}

ExitCode Main(const std::vector<std::string>& arguments, std::ostream& out, std::ostream& err) {
  storage::SetLogLevel(storage::LogLevel::kWarning);
  const auto command = ParseCommandLine(arguments);
  if (!command.ok()) {
    err << "repotxn: " << Printable(std::string(command.status().message()))
        << "\nFor usage, run `repotxn help` or `repotxn help COMMAND`.\n";
    return ExitCode::kUsage;
  }
  return RunCommand(*command, out, err);
}

}  // namespace repotxn::cli
