// The `backup` verbs. With --server their directories are the server's; otherwise the handlers of
// the routes run in this process, and open the store only if they need it.
#include <cstdint>
#include <limits>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/admin/base/error_json.h"
#include "server/admin/base/point_in_time.h"
#include "server/admin/routes/backup_calls.h"
#include "server/cli/base/answer.h"
#include "server/cli/base/progress_line.h"
#include "server/cli/verbs/show_reply.h"
#include "server/cli/verbs/verb_context.h"
#include "server/cli/verbs/verb_groups.h"
#include "storage/bucket.h"
#include "storage/text/setting_value.h"
#include "storage/text/text_file.h"
#include "txn/format/layout.h"
#include "txn/repository_path.h"

namespace repotxn::cli {
namespace {

absl::Status BadBackupOption(absl::string_view name, const absl::Status& cause) {
  return absl::InvalidArgumentError(
      absl::StrCat("invalid value for --", name, ": ", cause.message()));
}

absl::StatusOr<admin::Call> BackupPost(const std::string& path, const AdminArguments& arguments,
                                       Json body) {
  if (!arguments.operands.empty()) body["directory"] = arguments.Operand(0);
  for (const std::string& operand : arguments.operands) {
    if (operand.empty() || !storage::IsUtf8(operand)) {
      return absl::InvalidArgumentError("invalid directory: expected a path in UTF-8");
    }
  }
  admin::Call call;
  call.method = "POST";
  call.path = path;
  call.body = admin::JsonText(body);
  return call;
}

absl::StatusOr<admin::Call> BackupCreateCall(const AdminArguments& arguments) {
  Json body = {{"full", arguments.options.contains("full")}};
  if (arguments.options.contains("supersede")) body["supersede"] = true;
  return BackupPost("backups", arguments, std::move(body));
}

absl::StatusOr<admin::Call> BackupListCall(const AdminArguments& arguments) {
  absl::StatusOr<admin::Call> call = VerbCall("GET", "backups", {{"directory", "$1"}})(arguments);
  if (call.ok() && arguments.options.contains("repositories")) call->query["repositories"] = "true";
  return call;
}

absl::StatusOr<admin::Call> BackupVerifyCall(const AdminArguments& arguments) {
  Json body = Json::object();
  if (arguments.options.contains("restore")) body["restore"] = true;
  if (arguments.options.contains("scratch")) {
    const std::string scratch = arguments.Option("scratch");
    if (!body.contains("restore"))
      return absl::InvalidArgumentError("--scratch requires --restore");
    if (scratch.empty() || !storage::IsUtf8(scratch)) {
      return BadBackupOption("scratch", absl::InvalidArgumentError("expected a path in UTF-8"));
    }
    body["scratch"] = scratch;
  }
  return BackupPost("backups/verify", arguments, std::move(body));
}

absl::StatusOr<admin::Call> BackupPruneCall(const AdminArguments& arguments) {
  Json body = {{"dry_run", arguments.options.contains("dry-run")}};
  if (arguments.options.contains("keep")) {
    const auto count =
        storage::ParseCount(arguments.Option("keep"), 1, std::numeric_limits<int>::max());
    if (!count.ok()) return BadBackupOption("keep", count.status());
    body["keep"] = *count;
  }
  if (arguments.options.contains("keep-within")) {
    const auto span = storage::ParseTimeSpan(
        arguments.Option("keep-within"), absl::Hours(24 * 36'500), storage::BareNumber::kRefused);
    if (!span.ok()) return BadBackupOption("keep-within", span.status());
    body["keep_seconds"] = absl::ToInt64Seconds(absl::Ceil(*span, absl::Seconds(1)));
  }
  return BackupPost("backups/prune", arguments, std::move(body));
}

absl::StatusOr<admin::Call> BackupRestoreCall(const AdminArguments& arguments) {
  Json body = Json::object();
  for (const char* const name : {"backup", "history", "repository"}) {
    if (arguments.options.contains(name)) body[name] = arguments.Option(name);
  }
  if (arguments.options.contains("dry-run")) body["dry_run"] = true;
  if (arguments.options.contains("allow-damaged")) {
    if (body.contains("repository")) {
      return absl::InvalidArgumentError("--allow-damaged cannot be combined with --repository");
    }
    body["allow_damaged"] = true;
  }
  if (arguments.options.contains("at")) {
    const auto point = admin::ResolvePointInTime(arguments.Option("at"));
    if (!point.ok()) return BadBackupOption("at", point.status());
    body["at"] = *point;
  }
  if (arguments.options.contains("to")) {
    if (!body.contains("repository")) {
      return absl::InvalidArgumentError(
          "--to requires --repository; write `DIR TARGET` for a store");
    }
    const auto path = txn::RepositoryPath::ParseUrl(arguments.Option("to"));
    if (!path.ok()) return BadBackupOption("to", path.status());
    body["to"] = path->text();
  }
  if (arguments.operands.size() > 1) {
    if (body.contains("repository")) {
      return absl::InvalidArgumentError(
          "--repository takes no TARGET: give the store with --server or --store, and a new path "
          "with --to");
    }
    body["target"] = arguments.Operand(1);
  }
  return BackupPost("backups/restore", arguments, std::move(body));
}

Outcome BackupUsageError(absl::string_view message) {
  return {ExitCode::kUsage, absl::InvalidArgumentError(message)};
}

absl::StatusOr<admin::Reply> ServeBackupHere(const VerbContext& context, admin::BackupRoute route,
                                             txn::Store* store, admin::BackupHost host,
                                             admin::Call call) {
  host.paths = admin::BackupPaths::Anywhere();
  call.progress = context.command().progress;
  call.cancellation = context.command().cancellation;
  absl::StatusOr<admin::Reply> reply = route(store, host, call);
  return reply.ok() ? *std::move(reply) : admin::ForOperator(admin::ErrorReply(reply.status()));
}

Outcome RunBackupCall(VerbContext& context, const AdminArguments& arguments,
                      admin::BackupRoute route, bool needs_store) {
  const AdminVerb& verb = *context.command().admin;
  absl::StatusOr<admin::Call> call = verb.call(arguments);
  if (!call.ok()) return {ExitCode::kUsage, call.status()};
  if (!context.command().server.empty()) return context.Show(context.Send(*std::move(call)));
  if (arguments.Operand(0).empty()) {
    return BackupUsageError(absl::StrCat(verb.name(), " needs DIR, the backup directory"));
  }
  const absl::StatusOr<txn::Store*> store = needs_store ? context.OpenStore() : nullptr;
  if (!store.ok()) return context.Show(store.status());
  admin::BackupHost host;
  host.scratch_directory = needs_store
                               ? absl::StrCat(context.root(), "/", txn::layout::Staging().text())
                               : TemporaryDirectory();
  host.restore_bucket = {.url = arguments.Option("bucket"),
                         .endpoint = context.command().bucket_endpoint};
  return context.Show(ServeBackupHere(context, route, *store, host, *std::move(call)));
}

template <admin::BackupRoute kRoute, bool kNeedsStore = false>
Outcome RunBackupVerb(VerbContext& context) {
  return RunBackupCall(context, context.arguments(), kRoute, kNeedsStore);
}

// Uses the directory of this machine if the server does not have it or may not read it.
Outcome RestoreRepositoryToServer(VerbContext& context) {
  const absl::StatusOr<admin::Call> call = BackupRestoreCall(context.arguments());
  if (!call.ok()) return {ExitCode::kUsage, call.status()};
  const absl::StatusOr<admin::Reply> reply = context.Send(*call);
  const std::string directory = context.arguments().Operand(0);
  const bool is_usable_here = storage::IsBucketUrl(directory) ? storage::OpenBucket(directory).ok()
                                                              : storage::IsPathPresent(directory);
  if (!reply.ok() || directory.empty() || !is_usable_here ||
      reply->body.value(Json::json_pointer("/error/detail/field"), "") != "directory") {
    return context.Show(reply);
  }
  context.err() << "repotxn: the server cannot use " << Printable(directory)
                << "; reading it on this machine\n";
  absl::Status unreached;
  admin::BackupHost host;
  host.scratch_directory = TemporaryDirectory();
  bool is_unreadable = false;
  host.send_to_owner = [&](admin::Call upload) {
    upload.input = [&, input = std::move(upload.input)](absl::Span<char> out) {
      absl::StatusOr<size_t> size = input(out);
      is_unreadable |= !size.ok();
      return size;
    };
    absl::StatusOr<admin::Reply> received = context.Send(std::move(upload));
    if (!is_unreadable) unreached = received.status();
    return received;
  };
  const auto restored = ServeBackupHere(context, admin::ServeBackupRestore, nullptr, host, *call);
  return context.Show(unreached.ok() ? restored : unreached);
}

Outcome RunBackupRestore(VerbContext& context) {
  const CommandLine& command = context.command();
  AdminArguments arguments = context.arguments();
  const bool has_bucket = arguments.options.contains("bucket");
  if (has_bucket && (!command.server.empty() || arguments.options.contains("repository")))
    return BackupUsageError("--bucket cannot be combined with --server or --repository");
  if (arguments.options.contains("repository")) {
    if (!command.server.empty()) return RestoreRepositoryToServer(context);
    if (command.store.empty()) return BackupUsageError("--repository needs --server or --store");
    return RunBackupCall(context, arguments, admin::ServeBackupRestore, /*needs_store=*/true);
  }
  if (!command.store.empty()) {
    if (arguments.operands.size() > 1) {
      return BackupUsageError("backup restore takes either TARGET or --store, not both");
    }
    arguments.operands.push_back(context.root());
  }
  if (arguments.operands.size() < 2) {
    return BackupUsageError(
        "backup restore needs the backup directory DIR and the new store TARGET, or --repository");
  }
  if (has_bucket) {
    const absl::Status usable = admin::CheckPackBucket(
        arguments.Option("bucket"), command.bucket_endpoint, arguments.Operand(1));
    if (!usable.ok()) return {ExitCode::kUsage, usable};
  }
  return RunBackupCall(context, arguments, admin::ServeBackupRestore, /*needs_store=*/false);
}

std::string BackupField(const Json& item, const char* name) {
  return PrintableValue(item.at(name));
}

std::string BackupSize(const Json& item, const char* name) {
  return ProgressAmount(item.at(name).get<int64_t>(), storage::Progress::Unit::kBytes);
}

std::string BackupLine(const Json& backup) {
  return absl::StrCat(BackupField(backup, "id"), "  LSN ", BackupField(backup, "lsn"), "  ",
                      BackupField(backup, "time"), "  ", BackupSize(backup, "bytes"), " (",
                      BackupSize(backup, "bytes_written"), " new)");
}

std::string BackupLsnRange(const Json& range) {
  return absl::StrCat("LSN ", BackupField(range, "first_lsn"), " to ",
                      BackupField(range, "last_lsn"));
}

void WriteBackupWarnings(const Json& body, std::ostream& out) {
  for (const Json& warning : body.value("warnings", Json::array())) {
    out << "warning: " << PrintableValue(warning) << "\n";
  }
}

void WriteRestoreSource(const Json& source, std::ostream& out) {
  out << " as of LSN " << BackupField(source, "lsn") << ", " << BackupField(source, "time") << "\n"
      << "from backup " << BackupField(source, "backup")
      << "; archived entries replayed: " << BackupField(source, "entries_replayed") << "\n";
  for (const Json& each : source.value("repositories", Json::array())) {
    out << (each.contains("problem") ? "damaged: " : "repository ") << BackupField(each, "path")
        << " from backup " << BackupField(each, "backup")
        << (each.contains("problem") ? ": " + BackupField(each, "problem") : "") << "\n";
  }
}

void WriteBackupCreated(const Json& body, std::ostream& out) {
  out << "created backup " << BackupLine(body) << "\n"
      << "directory: " << BackupField(body, "directory") << "\n";
  WriteBackupWarnings(body, out);
}

void WriteBackupListing(const Json& body, std::ostream& out) {
  std::set<std::string> incarnations;
  for (const char* const list : {"backups", "ranges", "gaps"}) {
    for (const Json& item : body.at(list)) incarnations.insert(BackupField(item, "incarnation"));
  }
  const auto line_end = [&](const Json& item) {
    return incarnations.size() > 1 ? "  incarnation " + BackupField(item, "incarnation") + "\n"
                                   : "\n";
  };
  if (body.at("backups").empty()) out << "no backups\n";
  for (const Json& backup : body.at("backups")) {
    out << "backup " << BackupLine(backup) << line_end(backup);
    if (backup.contains("problem")) out << "  damaged: " << BackupField(backup, "problem") << "\n";
  }
  for (const Json& range : body.at("ranges")) {
    out << "restorable: " << BackupLsnRange(range) << ", " << BackupField(range, "first_time")
        << " to " << BackupField(range, "last_time") << line_end(range);
  }
  for (const Json& gap : body.at("gaps")) {
    out << "gap: " << BackupLsnRange(gap) << ": " << BackupField(gap, "reason") << line_end(gap);
  }
  for (const Json& history : body.value("histories", Json::array())) {
    out << "history " << BackupField(history, "name") << "  to LSN "
        << BackupField(history, "last_lsn") << "  " << BackupField(history, "last_time")
        << (history.at("abandoned").get<bool>() ? "  abandoned" : "") << line_end(history);
  }
  for (const Json& span : body.value("repositories", Json::array())) {
    out << "repository " << BackupField(span, "path") << "  " << BackupField(span, "id") << "  "
        << BackupLsnRange(span);
    if (!span.at("latest").get<bool>()) {
      out << "  until " << BackupField(span, "until") << "; restore with --at "
          << BackupField(span, incarnations.size() > 1 ? "position" : "last_lsn");
    }
    out << line_end(span);
  }
  for (const Json& problem : body.at("problems")) {
    out << "unreadable: " << PrintableValue(problem) << "\n";
  }
}

void WriteBackupFindings(const Json& body, std::ostream& out) {
  WriteBackupListing(body, out);
  for (const Json& finding : body.at("findings")) {
    out << "damaged: " << BackupField(finding, "file") << ": " << BackupField(finding, "problem")
        << "\n";
    for (const Json& id : finding.at("backups")) {
      out << "  needed by backup " << PrintableValue(id) << "\n";
    }
    for (const Json& entries : finding.at("entries")) {
      out << "  needed for " << BackupLsnRange(entries) << "\n";
    }
  }
  if (body.contains("restored")) {
    out << "restored to scratch space";
    WriteRestoreSource(body.at("restored"), out);
    WriteBackupWarnings(body.at("restored"), out);
  }
  const size_t problems = body.at("findings").size();
  out << "files checked: " << BackupField(body, "files") << " (" << BackupSize(body, "bytes")
      << "); problems: " << problems << "\n";
}

void WriteBackupsPruned(const Json& body, std::ostream& out) {
  const bool is_dry_run = body.at("dry_run").get<bool>();
  for (const Json& backup : body.at("removed")) {
    out << (is_dry_run ? "would remove " : "removed ") << BackupLine(backup) << "\n";
  }
  out << "backups kept: " << body.at("kept").size() << "; "
      << (is_dry_run ? "would free " : "freed ") << BackupSize(body, "bytes_freed") << "\n";
  WriteBackupWarnings(body, out);
}

void WriteBackupRestored(const Json& body, std::ostream& out) {
  const bool is_store = body.contains("target");
  const Json& source = is_store ? body : body.at("source");
  const bool is_dry_run = body.value("dry_run", false);
  out << (is_dry_run ? "would restore " : "restored ")
      << BackupField(body, is_store ? "target" : "path");
  WriteRestoreSource(source, out);
  if (is_store && !is_dry_run) {
    out << "new incarnation: " << BackupField(body, "incarnation") << "\n";
    if (body.contains("bucket")) {
      out << "the packs are in the bucket; serve the store with --bucket "
          << BackupField(body, "bucket") << " and a --cache-size\n";
    }
  } else if (!is_dry_run) {
    for (const Json& note : body.at("notes")) out << "note: " << PrintableValue(note) << "\n";
  }
  WriteBackupWarnings(source, out);
}

AdminVerb BackupVerb(VerbSyntax syntax, VerbCall call, decltype(VerbOutput::write) write,
                     decltype(AdminVerb::run) run, VerbTarget target = VerbTarget::kOptional) {
  return {std::move(syntax), std::move(call), {.write = write}, target, run};
}

}  // namespace

VerbGroup BackupVerbs() {
  std::vector<AdminVerb> verbs = {
      BackupVerb({{"backup", "create"},
                  "write a backup to DIR; with --server, to its --backup-directory or below",
                  {"DIR"},
                  0,
                  {"full", "supersede"}},
                 BackupCreateCall, WriteBackupCreated,
                 RunBackupVerb<admin::ServeBackupCreate, /*kNeedsStore=*/true>,
                 VerbTarget::kStoreOrServer),
      BackupVerb({{"backup", "list"},
                  "list the backups in DIR and the restorable LSNs and times",
                  {"DIR"},
                  0,
                  {"repositories"}},
                 BackupListCall, WriteBackupListing, RunBackupVerb<admin::ServeBackupList>),
      BackupVerb({{"backup", "verify"},
                  "check every byte of the backups and the archive in DIR",
                  {"DIR"},
                  0,
                  {"restore", "scratch"}},
                 BackupVerifyCall, WriteBackupFindings, RunBackupVerb<admin::ServeBackupVerify>),
      BackupVerb(
          {{"backup", "restore"},
           "restore the store to the new directory TARGET, or one --repository into a store",
           {"DIR", "TARGET"},
           0,
           {"at", "backup", "repository", "to", "dry-run", "allow-damaged", "bucket", "history"}},
          BackupRestoreCall, WriteBackupRestored, RunBackupRestore),
      BackupVerb({{"backup", "prune"},
                  "remove old backups and the data that only they need",
                  {"DIR"},
                  0,
                  {"keep", "keep-within", "dry-run"}},
                 BackupPruneCall, WriteBackupsPruned, RunBackupVerb<admin::ServeBackupPrune>),
  };
  return {std::move(verbs),
          {{"allow-damaged", "", "restore the store even if some repositories have no intact copy"},
           {"at", "TIME|LSN", "the point to restore (the newest)"},
           {"backup", "ID", "the backup to restore, or with --at to start from"},
           {"bucket", "URL", "put the packs in this bucket, so that TARGET needs no room for them"},
           {"full", "", "copy everything again and share no data with earlier backups"},
           {"history", "NAME", "the history to restore, if `backup list` shows several"},
           {"keep", "N", "keep the newest N backups"},
           {"keep-within", "TIME", "keep what is needed to restore the last TIME, such as 30d"},
           {"repositories", "", "also list each repository and the LSNs that have it"},
           {"repository", "PATH", "restore only the repository that had this path"},
           {"restore", "", "also restore the newest state to scratch space, and verify it"},
           {"scratch", "DIR", "the directory for that scratch space"},
           {"supersede", "", "abandon what other copies of this store have written to DIR"},
           {"to", "NEW-PATH", "give the restored repository another path"}}};
}

}  // namespace repotxn::cli
