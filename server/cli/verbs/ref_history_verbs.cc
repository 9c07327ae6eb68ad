// `refs log` and `refs restore`.
#include <algorithm>
#include <cstdint>
#include <limits>
#include <ostream>
#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "refs/ref_name.h"
#include "server/admin/base/point_in_time.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/show_reply.h"
#include "server/cli/verbs/verb_context.h"
#include "server/cli/verbs/verb_groups.h"
#include "storage/clock.h"
#include "storage/status_macros.h"

namespace repotxn::cli {
namespace {

constexpr int64_t kRefLogPageMax = 1000;

absl::StatusOr<admin::Call> RefHistoryCall(const char* method, const char* path,
                                           const AdminArguments& arguments) {
  if (arguments.operands.size() > 1 && !refs::RefName::Parse(arguments.Operand(1)).ok()) {
    return absl::InvalidArgumentError(
        "invalid ref name: expected HEAD or a full name such as refs/heads/main");
  }
  return VerbCall(method, path)(arguments);
}

absl::StatusOr<admin::Call> RefsLogCall(const AdminArguments& arguments) {
  REPOTXN_ASSIGN_OR_RETURN(admin::Call call,
                           RefHistoryCall("GET", "repositories/$1/-/ref-log", arguments));
  if (arguments.operands.size() > 1) call.query["ref"] = arguments.Operand(1);
  if (arguments.options.contains("after")) call.query["after"] = arguments.Option("after");
  return call;
}

absl::StatusOr<admin::Call> RefsRestoreCall(const AdminArguments& arguments) {
  REPOTXN_ASSIGN_OR_RETURN(admin::Call call,
                           RefHistoryCall("POST", "repositories/$1/-/restore-refs", arguments));
  const bool is_before = arguments.options.contains("before");
  if (is_before == arguments.options.contains("at")) {
    return absl::InvalidArgumentError(
        "refs restore needs exactly one of --at TIME|LSN and --before LSN");
  }
  const std::string field = is_before ? "before" : "at";
  std::string text = arguments.Option(field);
  // Only a local time is resolved here. An age is measured on the clock that timed the changes, and
  // stays the same request when it is repeated with its id.
  const auto point = admin::ParsePointInTime(text, storage::Clock::System()->Now());
  if (is_before && (!point.ok() || point->lsn.value_or(wal::Lsn::Zero()) == wal::Lsn::Zero()))
    return absl::InvalidArgumentError("invalid value for --before: expected an LSN from refs log");
  if (!point.ok()) {
    REPOTXN_ASSIGN_OR_RETURN(text, admin::ResolvePointInTime(text));
  }
  Json body = {{field, text}};
  if (arguments.operands.size() > 1) SetBytes(body, "ref", arguments.Operand(1));
  if (body.contains("ref_hex")) body.erase("ref");
  if (arguments.options.contains("dry-run")) body["dry_run"] = true;
  call.body = admin::JsonText(body);
  return call;
}

// One line a change. A field that is missing or empty is "-".
void WriteRefChanges(const Json& body, std::ostream& out) {
  if (!body.contains("changes")) return;
  for (const Json& change : body["changes"]) {
    const auto field = [&change](const char* name) {
      const std::string text = PrintableValue(change.value(name, Json("")));
      return text.empty() ? "-" : text;
    };
    if (change.contains("lsn")) {
      for (const char* name : {"lsn", "time", "actor", "origin"}) out << field(name) << "  ";
    }
    out << field("name") << "  " << field("old") << " -> " << field("new") << "\n";
  }
}

// Ref names may contain characters such as $ and ;, and the hint is meant to be pasted.
std::string QuoteForUndoHint(const std::string& word) {
  const bool is_plain = std::all_of(word.begin(), word.end(), [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '/' || c == '-' || c == '_' ||
           c == '.';
  });
  if (is_plain) return word;
  return absl::StrCat("'", absl::StrReplaceAll(Printable(word), {{"'", "'\\''"}}), "'");
}

std::string UndoCommand(const AdminArguments& arguments, const Json& lsn) {
  std::string command = "refs restore";
  for (const std::string& operand : arguments.operands)
    absl::StrAppend(&command, " ", QuoteForUndoHint(operand));
  return absl::StrCat(command, " --before ", PrintableValue(lsn));
}

void WriteRefLogStart(const Json& start, std::ostream& err) {
  const std::string reason = start.value("reason", "");
  err << "The history is complete since LSN " << PrintableValue(start.at("lsn")) << " ("
      << PrintableValue(start.at("time")) << ")"
      << (reason == "created"   ? ", when the repository was added.\n"
          : reason == "expired" ? "; earlier changes have expired.\n"
                                : "; earlier changes may not have been recorded.\n");
}

// Prints each page as it arrives, because a history can have millions of lines.
Outcome RunRefsLog(VerbContext& context) {
  auto call = RefsLogCall(context.arguments());
  if (!call.ok()) return context.Show(call.status());
  int64_t left = 0;
  if (!absl::SimpleAtoi(context.arguments().Option("limit"), &left))
    left = std::numeric_limits<int64_t>::max();
  Json collected = Json::array();
  Json newest_lsn;
  absl::StatusOr<admin::Reply> page;
  do {
    call->query["limit"] = absl::StrCat(std::min(left, kRefLogPageMax));
    page = context.Send(*call);
    if (!page.ok() || !page->ok()) return context.Show(page);
    Json& changes = page->body.at("changes");
    if (newest_lsn.is_null() && !changes.empty()) newest_lsn = changes.front().at("lsn");
    if (context.command().json) {
      for (Json& change : changes) collected.push_back(std::move(change));
    } else {
      WriteRefChanges(page->body, context.out());
    }
    call->query["after"] = page->body.value("next", "");
    left -= kRefLogPageMax;
  } while (left > 0 && page->body.contains("next") && context.out().good());
  page->body["changes"] = std::move(collected);
  Outcome outcome = context.Show(page);
  if (context.command().json) return outcome;
  context.out().flush();
  if (page->body.contains("complete_since"))
    WriteRefLogStart(page->body["complete_since"], context.err());
  if (!newest_lsn.is_null()) {
    context.err() << "To undo a change and all later ones, pass its LSN: "
                  << UndoCommand(context.arguments(), newest_lsn) << "\n";
  }
  return outcome;
}

Outcome RunRefsRestore(VerbContext& context) {
  const auto call = RefsRestoreCall(context.arguments());
  if (!call.ok()) return context.Show(call.status());
  const absl::StatusOr<admin::Reply> reply = context.Send(*call);
  Outcome outcome = context.Show(reply);
  if (context.command().json || outcome.code != ExitCode::kOk) return outcome;
  const Json& body = reply->body;
  if (!body.contains("changes")) {
    context.out() << "Committed at LSN " << PrintableValue(body.at("lsn")) << ".\n";
    return outcome;
  }
  const size_t count = body["changes"].size();
  const std::string refs = absl::StrCat(count, count == 1 ? " ref" : " refs");
  for (const admin::Json& warning : body.value("warnings", admin::Json::array()))
    context.out() << "warning: " << PrintableValue(warning) << "\n";
  const bool skips_head = body.contains("skipped");
  if (skips_head) context.out() << "HEAD is not restored, because its old value is not a commit.\n";
  if (count == 0) {
    context.out() << (skips_head
                          ? "The other refs have their values of that point.\n"
                          : "Nothing to restore: no ref differs from its value at that point.\n");
  } else if (body.value("dry_run", false)) {
    context.out() << "Would restore " << refs << ". Nothing was changed.\n";
  } else {
    context.out() << "Restored " << refs << " at LSN " << PrintableValue(body.at("lsn"))
                  << ". To undo: " << UndoCommand(context.arguments(), body.at("lsn")) << "\n";
  }
  return outcome;
}

}  // namespace

VerbGroup RefHistoryVerbs() {
  AdminVerb log = {{{"refs", "log"},
                    "list changes of refs, newest first: LSN, time, actor, origin, ref, old -> new",
                    {"PATH", "REF"},
                    1,
                    {"after", "limit"}},
                   RefsLogCall,
                   {.write = WriteRefChanges}};
  log.run = RunRefsLog;
  AdminVerb restore = {{{"refs", "restore"},
                        "put REF, or all refs, back to an earlier state in one transaction",
                        {"PATH", "REF"},
                        1,
                        {"at", "before", "dry-run", "request-id"}},
                       RefsRestoreCall,
                       {.write = WriteRefChanges}};
  restore.run = RunRefsRestore;
  return {{std::move(log), std::move(restore)},
          {{"after", "CURSOR", "continue at the field next of an earlier --json answer"},
           {"at", "TIME|LSN",
            "the state after that LSN, or at a time such as 2h or '2026-03-01 14:30'"},
           {"before", "LSN", "the state just before the change with that LSN"}}};
}

}  // namespace repotxn::cli
