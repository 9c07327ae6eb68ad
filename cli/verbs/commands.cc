#include "cli/verbs/commands.h"

#include <cerrno>
#include <iostream>
#include <optional>
#include <system_error>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cli/base/answer.h"
#include "cli/base/command_stream.h"
#include "cli/base/interruption.h"
#include "cli/base/progress_line.h"
#include "cli/base/session.h"
#include "cli/verbs/admin_command.h"
#include "cli/verbs/adoption.h"
#include "cli/verbs/help.h"
#include "cli/verbs/log_entries.h"
#include "cli/verbs/node_verbs.h"
#include "cli/verbs/rebuild_catalogue.h"
#include "cli/verbs/verify.h"
#include "objects/git_child.h"
#include "storage/log.h"
#include "storage/os/standard_streams.h"

namespace repotxn::cli {
namespace {

Outcome RunInit(const CommandLine& command, const std::string& root, std::ostream& out) {
  if (OpenRoot(root).ok())
    return Outcome::Refused(absl::AlreadyExistsError("a store already exists in this directory"));
  txn::StoreOptions options = OpenOptions();
  options.create_if_missing = true;
  const Outcome outcome = WithStore(root, options, [](txn::Store&) { return Outcome{}; });
  if (outcome.code != ExitCode::kOk) return outcome;
  if (command.json) {
    WriteJson(out, Json{{"ok", true}});
  } else {
    out << "made an empty store\n";
  }
  return outcome;
}

Outcome RunRecover(const CommandLine& command, const std::string& root, std::ostream& out) {
  txn::StoreOptions options = OpenOptions();
  options.lock_wait = txn::StoreOptions().lock_wait;  // children of a dead daemon may still be going
  txn::RecoveryReport report;
  uint64_t committed = 0;
  Outcome outcome = WithStore(root, options, [&](txn::Store& store) -> Outcome {
    report = store.recovery_report();
    committed = store.committed_lsn().value();
    if (const absl::Status written = store.Materialize(); !written.ok()) {
      report.damage.push_back(absl::StrCat("committed changes are kept in meta/ but cannot be written: ", written.message()));
    }
    return {};
  });
  if (outcome.code != ExitCode::kOk) return outcome;
  if (!report.damage.empty()) outcome.code = ExitCode::kFoundWrong;
  if (command.json) {
    Json document;
    document["damage"] = report.damage;
    document["was_clean"] = report.was_clean;
    document["entries_redone"] = report.entries_redone;
    document["torn_bytes_cut"] = report.torn_bytes_cut;
    document["lost_found"] = report.lost_found;
    document["committed_lsn"] = committed;
    WriteJson(out, document);
    return outcome;
  }
  out << (report.was_clean ? "the store had been closed cleanly\n"
                           : "the store had not been closed cleanly\n")
      << "entries redone: " << report.entries_redone << "\n"
      << "bytes of a torn tail cut: " << report.torn_bytes_cut << "\n";
  for (const std::string& path : report.lost_found)
    out << "moved to lost-found: " << Printable(path) << "\n";
  for (const std::string& damage : report.damage) out << "damaged: " << Printable(damage) << "\n";
  out << "at rest at LSN " << committed << (report.damage.empty() ? "; stock Git may read its repositories now\n" : "\n");
  return outcome;
}

Outcome RunConsumersVerb(CommandLine command, const std::string& root, std::ostream& out, std::ostream& err) {
  command.admin = AdminFormOf(command.verb);
  command.arguments.operands = {command.consumer};
  return RunAdminVerb(std::move(command), root, out, err);
}

Outcome Dispatch(const CommandLine& command, std::ostream& out, std::ostream& err) {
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
    case Verb::kInit:
      return RunInit(command, root, out);
    case Verb::kAdmin:
      return RunAdminVerb(command, root, out, err);
    case Verb::kLogList:
      return RunLogList(command, root, out);
    case Verb::kLogShow:
      return RunLogShow(command, root, out);
    case Verb::kAdopt:
      return RunAdopt(command, root, out);
    case Verb::kUnadopt:
      return RunUnadopt(command, root, out);
    case Verb::kReconcile:
      return RunReconcile(command, root, out);
    case Verb::kLogVerify:
      return RunLogVerify(command, root, out);
    case Verb::kRebuildCatalogue:
      return RunRebuildCatalogue(command, root, out);
    case Verb::kRecover:
      return RunRecover(command, root, out);
    case Verb::kVerify:
      return RunVerify(command, root, out);
    case Verb::kConsumersList:
    case Verb::kConsumersDrop:
      return RunConsumersVerb(command, root, out, err);
  }
  return {ExitCode::kUsage, absl::InvalidArgumentError("unknown command")};
}

// Details of an error (who holds the store, which ref, what was expected) travel as payloads.
std::string Details(const absl::Status& status) {
  std::string details;
  status.ForEachPayload([&](absl::string_view url, const absl::Cord& payload) {
    absl::StrAppend(&details, details.empty() ? " (" : ", ", url.substr(url.rfind('/') + 1), " ",
                    Printable(std::string(payload)));
  });
  return details.empty() ? details : details + ")";
}

// The other verbs open no store, so a signal can simply end them.
bool IsInterruptible(Verb verb) {
  return verb != Verb::kHelp && verb != Verb::kVersion && verb != Verb::kLogList && verb != Verb::kLogShow &&
         verb != Verb::kLogVerify;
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
  if (!running.cancellation.stop_possible() && IsInterruptible(command.verb)) {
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
