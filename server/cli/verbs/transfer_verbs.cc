// `repo import` and `repo export`. The directories are on this machine, also with --server.
#include <optional>
#include <ostream>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "server/admin/base/error_json.h"
#include "server/admin/routes/transfer_calls.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/verb_context.h"
#include "server/cli/verbs/verb_groups.h"
#include "storage/posix_file_system.h"
#include "storage/status_macros.h"
#include "txn/export.h"
#include "txn/import.h"

namespace repotxn::cli {
namespace {

absl::Status StatusOfImportReply(const admin::Reply& reply) {
  const Json error = reply.body.value("error", Json::object());
  const std::string message = error.value("message", "the server refused the import");
  if (reply.body.value("outcome", "") == "unknown") return absl::UnknownError(message);
  if (reply.status == 404) {
    return absl::UnimplementedError(
        "the server cannot import repositories: upgrade it, or use git push --mirror");
  }
  for (int number = 1; number <= static_cast<int>(absl::StatusCode::kUnauthenticated); ++number) {
    const auto code = static_cast<absl::StatusCode>(number);
    if (admin::CodeName(code) == error.value("code", "")) return absl::Status(code, message);
  }
  return absl::InternalError(message);
}

// Imports through the store or server of a command.
class CommandImports final : public txn::Imports {
 public:
  CommandImports(VerbContext* context, storage::CancellationSource* stop)
      : context_(*context), stop_(*stop) {}

  absl::StatusOr<txn::ImportReport> Import(const txn::RepositoryPath& path,
                                           const txn::ByteSource& stream,
                                           const txn::ImportOptions& options) override {
    bool has_source_failed = false;
    const txn::ByteSource watched = [&](absl::Span<char> out) {
      absl::StatusOr<size_t> got = stream(out);
      has_source_failed = !got.ok();
      return got;
    };
    const absl::StatusOr<admin::Reply> reply =
        context_.Send(admin::ImportCall(path, watched, options));
    if (options.cancellation.stop_requested() && !(reply.ok() && reply->body.contains("verdict"))) {
      return absl::CancelledError("the import was interrupted; run the command again to finish it");
    }
    if (!reply.ok() && !has_source_failed) {
      // No other repository would fare better.
      unreachable_ = reply.status();
      stop_.request_stop();
      return absl::CancelledError(reply.status().message());
    }
    REPOTXN_RETURN_IF_ERROR(reply.status());
    if (reply->body.contains("verdict")) return admin::ImportReportFromJson(reply->body);
    return StatusOfImportReply(*reply);
  }

  // Why the store or the server could not be used, or OK.
  const absl::Status& unreachable() const { return unreachable_; }

 private:
  VerbContext& context_;
  storage::CancellationSource& stop_;
  absl::Status unreachable_;
};

void WriteImportReport(const txn::ImportReport& report, bool is_dry_run, std::ostream& out) {
  if (report.is_update && report.verdict == txn::ImportVerdict::kAlreadyThere) {
    out << "up to date " << Printable(report.source) << " as " << report.path;
  } else if (report.is_update && report.ToStatus().ok()) {
    out << (is_dry_run ? "would update " : "updated ") << Printable(report.source) << " as "
        << report.path << ": " << report.changed_refs << " refs and " << report.changed_files
        << " files changed, " << report.objects << " new objects";
  } else if (report.ToStatus().ok()) {
    out << (is_dry_run ? "would import " : "imported ") << Printable(report.source) << " as "
        << report.path << ": " << report.refs << " refs, " << report.objects << " objects";
    if (!report.lenders.empty())
      out << ", borrows from " << Printable(absl::StrJoin(report.lenders, ", "));
  } else if (report.verdict == txn::ImportVerdict::kAlreadyThere) {
    out << "already there " << Printable(report.source) << " as " << report.path
        << ": same refs, not changed";
  } else {
    out << (is_dry_run ? "would skip " : "skipped ") << Printable(report.source);
  }
  out << "\n";
  for (const auto& [label, findings] :
       {std::pair{"refused", &report.refusals}, std::pair{"left out", &report.left_out},
        std::pair{"note", &report.notes}}) {
    for (const txn::AdoptionFinding& finding : *findings) {
      out << "  " << label << ": " << Printable(finding.path) << (finding.path.empty() ? "" : ": ")
          << Printable(finding.reason) << "\n";
    }
  }
  out.flush();
}

// Nothing if the option is absent or invalid.
std::optional<RefFormat> RefFormatOfImport(const AdminArguments& arguments) {
  const auto format = ParseRefFormat(absl::AsciiStrToLower(arguments.Option("ref-format")));
  return format.ok() ? std::optional(*format) : std::nullopt;
}

absl::StatusOr<admin::Call> CheckImportArguments(const AdminArguments& arguments) {
  if (arguments.Operand(0).empty())
    return absl::InvalidArgumentError("repo import needs a directory");
  if (!arguments.options.contains("tree") && arguments.operands.size() < 2) {
    return absl::InvalidArgumentError("repo import needs a repository path, or --tree");
  }
  if (arguments.options.contains("overwrite") && !arguments.options.contains("update"))
    return absl::InvalidArgumentError("--overwrite needs --update");
  // RunImportVerb() sends a call like this one for each repository.
  return VerbCall("POST", "repositories/$2/-/import")(arguments);
}

absl::Status ImportFromHost(const AdminArguments& arguments, txn::Imports& target,
                            const txn::DirectoryImportOptions& options) {
  REPOTXN_ASSIGN_OR_RETURN(const auto host, storage::OpenPosixFileSystem("/"));
  const std::string directory = AbsoluteStorePath(arguments.Operand(0));
  if (arguments.options.contains("tree")) {
    return txn::ImportTree(*host, directory, arguments.Operand(1), target, options).status();
  }
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path,
                           txn::RepositoryPath::Parse(arguments.Operand(1)));
  REPOTXN_ASSIGN_OR_RETURN(const txn::ImportReport report,
                           txn::ImportDirectory(*host, directory, path, target, options));
  return report.ToStatus();
}

Outcome RunImportVerb(VerbContext& context) {
  const CommandLine& command = context.command();
  storage::CancellationSource stop;
  const std::stop_callback on_signal(command.cancellation, [&stop] { stop.request_stop(); });
  txn::DirectoryImportOptions options;
  options.dry_run = context.arguments().options.contains("dry-run");
  options.follows_all_links = context.arguments().options.contains("follow-links");
  options.ref_format = RefFormatOfImport(context.arguments());
  options.leaves_out = context.arguments().options.contains("leave-out");
  options.updates = context.arguments().options.contains("update");
  options.overwrites = context.arguments().options.contains("overwrite");
  options.scratch_directory = TemporaryDirectory();
  options.progress = command.progress;
  options.cancellation = stop.get_token();
  Json reports = Json::array();
  int skipped = 0;
  options.on_report = [&](const txn::ImportReport& report) {
    reports.push_back(admin::ImportReportToJson(report));
    if (!report.refusals.empty()) ++skipped;
    if (!command.json) WriteImportReport(report, options.dry_run, context.out());
  };
  CommandImports target(&context, &stop);
  const absl::Status status = ImportFromHost(context.arguments(), target, options);
  if (!target.unreachable().ok()) return context.Show(target.unreachable());
  if (status.ok() && skipped > 0 && !command.json) {
    context.err() << "repotxn: " << skipped << " of " << reports.size() << " repositories "
                  << (options.dry_run ? "would be" : "were") << " skipped\n";
  }
  admin::Reply reply = status.ok() ? admin::Reply() : admin::ForOperator(admin::ErrorReply(status));
  if (absl::IsUnknown(status)) reply.body["outcome"] = "unknown";
  reply.body["ok"] = status.ok() && skipped == 0;
  reply.body["dry_run"] = options.dry_run;
  reply.body["repositories"] = std::move(reports);
  return context.Show(reply);
}

absl::StatusOr<admin::Call> ExportCallOf(const AdminArguments& arguments) {
  if (arguments.Operand(1).empty())
    return absl::InvalidArgumentError("repo export needs a directory");
  return VerbCall("GET", "repositories/$1/-/export")(arguments);
}

Outcome RunExportVerb(VerbContext& context) {
  const std::string directory = AbsoluteStorePath(context.arguments().Operand(1));
  const auto target = txn::ExportDirectory::Create(
      directory, {context.command().progress, context.command().cancellation});
  if (!target.ok()) return context.Show(admin::ErrorReply(target.status()));
  absl::StatusOr<admin::Call> call = ExportCallOf(context.arguments());
  if (!call.ok()) return context.Show(call.status());
  absl::Status written;
  call->output = [&](absl::string_view bytes) { return written = (*target)->Write(bytes); };
  absl::StatusOr<admin::Reply> reply = context.Send(*std::move(call));
  if (written.ok() && reply.ok() && reply->ok()) {
    written = (*target)->Finish();
    SetBytes(reply->body, "directory", directory);
    if (written.ok() && (*target)->is_empty()) {
      context.err() << "repotxn: note: " << Printable(context.arguments().Operand(0))
                    << " has no refs, so the copy has no objects; if it is a pool, export its "
                       "members, which take along the objects that they need\n";
    }
  }
  return written.ok() ? context.Show(reply)
                      : context.Show(admin::ForOperator(admin::ErrorReply(written)));
}

}  // namespace

VerbGroup TransferVerbs() {
  AdminVerb import = {
      {{"repo", "import"},
       "copy the repository in DIR into the store",
       {"DIR", "PATH"},
       1,
       {"dry-run", "tree", "follow-links", "ref-format", "leave-out", "update", "overwrite"}},
      CheckImportArguments};
  // Each report has been printed as it came.
  import.output.write = [](const Json&, std::ostream&){};
  import.run = RunImportVerb;
  AdminVerb export_verb = {{{"repo", "export"},
                            "write a repository to DIR as a plain bare repository",
                            {"PATH", "DIR"},
                            2,
                            {}},
                           ExportCallOf};
  export_verb.run = RunExportVerb;
  return {{std::move(import), std::move(export_verb)},
          {{"tree", "", "import all repositories under DIR, into the group PATH if given"},
           {"follow-links", "",
            "also copy other files than objects, refs and hooks that are links to the outside"},
           {"leave-out", "",
            "leave out and list what blocks the import, and the hooks of other servers"},
           {"update", "", "bring a repository that was imported before up to date"},
           {"overwrite", "", "with --update: let the source win where the store has changed too"},
           {"ref-format", "files|reftable",
            "how the copy stores its refs; by default as the source does"}}};
}

}  // namespace repotxn::cli
