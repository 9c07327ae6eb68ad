#include "server/cli/verbs/store_verbs.h"

#include <cstdint>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/show_reply.h"
#include "txn/verify.h"

namespace repotxn::cli {
namespace {

Outcome RunInit(const CommandLine& command, const std::string& root, std::ostream& out) {
  if (OpenRoot(root).ok())
    return Outcome::Refused(absl::AlreadyExistsError("a store already exists in this directory"));
  txn::StoreOptions options = OpenOptions();
  options.create_if_missing = true;
  // A new store has no earlier release to go back to.
  options.take_compact_format = true;
  Outcome outcome = WithStore(root, options, [](txn::Store&) { return Outcome{}; });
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
  // Children of a dead daemon may still be running.
  options.lock_wait = txn::StoreOptions().lock_wait;
  txn::RecoveryReport report;
  uint64_t committed = 0;
  Outcome outcome = WithStore(root, options, [&](txn::Store& store) -> Outcome {
    const absl::Status written = store.Materialize();
    report = store.recovery_report();
    committed = store.committed_lsn().value();
    if (!written.ok()) {
      report.damage.push_back(absl::StrCat(
          "committed changes are kept in meta/ but cannot be written: ", written.message()));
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
  out << "at rest at LSN " << committed
      << (report.damage.empty() ? "; stock Git may read its repositories now\n" : "\n");
  return outcome;
}

absl::StatusOr<admin::Call> VerifyNodeCall(const AdminArguments& arguments) {
  admin::Call call;
  call.method = "POST";
  call.path = "verify";
  if (!arguments.operands.empty()) call.query["repository"] = arguments.Operand(0);
  if (arguments.options.contains("accept-files")) call.query["accept_files"] = "true";
  if (arguments.options.contains("accept-objects")) call.query["accept_objects"] = "true";
  return call;
}

std::vector<txn::VerifyFinding> FindingsFromJson(const Json& list) {
  std::vector<txn::VerifyFinding> findings;
  for (const Json& item : list) {
    findings.push_back(
        {BytesOfField(item, "check"), BytesOfField(item, "subject"), BytesOfField(item, "text")});
  }
  return findings;
}

void WriteVerifyReply(const Json& body, std::ostream& out) {
  txn::VerifyReport report;
  report.findings = FindingsFromJson(body.at("findings"));
  report.notes = FindingsFromJson(body.at("notes"));
  report.examined = body.at("looked_at").get<std::map<std::string, int64_t>>();
  if (body.contains("node")) out << "checked node " << PrintableValue(body["node"]) << "\n";
  WriteFindings(out, report);
}

void WriteConsumerList(const Json& body, std::ostream& out) {
  for (const Json& consumer : body.at("consumers")) {
    out << PrintableValue(consumer.at("name")) << "  acknowledged LSN "
        << PrintableValue(consumer.at("acknowledged_lsn")) << "  behind by "
        << PrintableValue(consumer.at("lag_entries")) << " entries, "
        << PrintableValue(consumer.at("lag_bytes")) << " bytes"
        << (consumer.value("dropped", false) ? "  DROPPED" : "") << "\n";
  }
}

void WriteDroppedConsumer(const Json& body, std::ostream& out) {
  out << "removed consumer " << PrintableValue(body.at("name")) << "\n";
}

StoreVerb AlsoOnServer(StoreVerb verb, VerbCall call, decltype(VerbOutput::write) write) {
  verb.on_server = {static_cast<const VerbSyntax&>(verb), std::move(call), {.write = write}};
  return verb;
}

}  // namespace

const std::vector<StoreVerb>& StoreVerbs() {
  // clang-format off
  static const auto* const verbs = new std::vector<StoreVerb>{
      {{{"init"}, "create an empty store at DIR", {}, 0, {}}, RunInit},
      {{{"adopt"}, "move the bare repository SOURCE, a directory under DIR, into the store",
        {"SOURCE", "PATH"}, 1, {"dry-run", "tree"}}, RunAdopt},
      {{{"unadopt"}, "move a repository out of the store to TARGET, under DIR",
        {"TARGET", "PATH"}, 2, {}}, RunUnadopt},
      {{{"reconcile"}, "compare the catalogue with the disk and fix differences where possible",
        {}, 0, {"dry-run"}}, RunReconcile},
      {{{"log", "verify"}, "check every write-ahead log entry without opening the store",
        {}, 0, {}}, RunLogVerify, /*opens_store=*/false},
      {{{"log", "list"}, "list log entries: LSN, transaction, size, summary",
        {}, 0, {"from", "limit"}}, RunLogList, /*opens_store=*/false},
      {{{"log", "show"}, "decode one log entry", {"LSN"}, 1, {}},
       RunLogShow, /*opens_store=*/false},
      {{{"recover"}, "open the store, replay its log and close it cleanly", {}, 0, {}}, RunRecover},
      {{{"rebuild-catalogue"},
        "rebuild a lost or damaged meta/ from the directories and the log; prints what could not "
        "be recovered", {}, 0, {}}, RunRebuildCatalogue},
      AlsoOnServer({{{"verify"},
                     "check the store or one repository: log, catalogue, leftover files, git fsck, "
                     "refs (compared with Git), file checksums", {"PATH"}, 0,
                     {"accept-files", "accept-objects"}},
                    RunVerify},
                   VerifyNodeCall, WriteVerifyReply),
      AlsoOnServer({{{"consumers", "list"}, "list log consumers with their position and lag",
                     {}, 0, {}}},
                   {"GET", "consumers"}, WriteConsumerList),
      AlsoOnServer({{{"consumers", "drop"},
                     "remove a consumer; its unacknowledged entries are never delivered",
                     {"NAME"}, 1, {}}},
                   {"DELETE", "consumers/$1"}, WriteDroppedConsumer),
  };
  // clang-format on
  return *verbs;
}

}  // namespace repotxn::cli
