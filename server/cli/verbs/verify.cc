// The commands `verify` and `log verify`.
#include "server/admin/routes/node_calls.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/store_verbs.h"
#include "txn/verify.h"

namespace repotxn::cli {
namespace {

void AddLogTo(Json& document, const txn::VerifiedLog& log) {
  document["log"] = {{"segments", log.segments}, {"spare_segments", log.spare_segments},
                     {"entries", log.entries},   {"first_lsn", log.first_lsn},
                     {"last_lsn", log.last_lsn}, {"torn_bytes", log.torn_bytes}};
}

void WriteLog(std::ostream& out, const txn::VerifiedLog& log) {
  out << "log: " << log.entries << " entries retained";
  if (log.entries > 0) out << ", LSN " << log.first_lsn << " to " << log.last_lsn;
  out << ", in " << log.segments << " segments (" << log.spare_segments << " spare)\n";
  if (log.torn_bytes > 0) {
    out << "log: " << log.torn_bytes
        << " bytes of a torn write after the last entry; they were never acknowledged, "
        << "and the next open truncates them\n";
  }
}

Outcome Answer(const CommandLine& command, const txn::VerifyReport& report, std::ostream& out) {
  const auto& log = report.log;
  if (command.json) {
    Json document = admin::VerifyReportToJson(report);
    if (log.has_value()) AddLogTo(document, *log);
    WriteJson(out, document);
  } else {
    if (log.has_value()) WriteLog(out, *log);
    WriteFindings(out, report);
  }
  return {report.is_healthy() ? ExitCode::kOk : ExitCode::kFoundWrong, absl::OkStatus()};
}

}  // namespace

Outcome RunVerify(const CommandLine& command, const std::string& root, std::ostream& out) {
  txn::VerifyOptions options;
  if (command.has_repository) options.repository = command.repository;
  options.accept_files = command.accept_files;
  options.accept_objects = command.accept_objects;
  options.cancellation = command.cancellation;
  options.progress = command.progress;
  bool was_opened = false;
  const auto report = txn::VerifyStore(root, options, &was_opened);
  if (report.ok()) return Answer(command, *report, out);
  // Options that are wrong are refused before the store is looked at.
  const bool is_refusal = was_opened || absl::IsInvalidArgument(report.status());
  return is_refusal ? Outcome::Refused(report.status()) : Outcome::CannotOpen(report.status());
}

Outcome RunLogVerify(const CommandLine& command, const std::string& root, std::ostream& out) {
  const auto report = txn::VerifyLog(root);
  return report.ok() ? Answer(command, *report, out) : Outcome::CannotOpen(report.status());
}

}  // namespace repotxn::cli
