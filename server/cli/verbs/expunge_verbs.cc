// `objects expunge`.
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/show_reply.h"
#include "server/cli/verbs/verb_context.h"
#include "server/cli/verbs/verb_groups.h"
#include "storage/object_id.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"

namespace repotxn::cli {
namespace {

constexpr absl::Duration kExpungeWaitMax = absl::Hours(24);

absl::StatusOr<admin::Call> ExpungeCall(const AdminArguments& arguments) {
  REPOTXN_ASSIGN_OR_RETURN(admin::Call call,
                           VerbCall("POST", "repositories/$1/-/expunge")(arguments));
  admin::Json body = {{"dry_run", arguments.options.contains("dry-run")}};
  for (size_t i = 1; i < arguments.operands.size(); ++i) {
    const std::string& id = arguments.operands[i];
    if (!ObjectId::FromHex(id).ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("invalid object id ", id,
                       ": expected 40 or 64 hex digits, as from `git rev-parse COMMIT:FILE`"));
    }
    body["objects"].push_back(id);
  }
  if (arguments.options.contains("wait")) {
    const auto wait = storage::ParseTimeSpan(arguments.Option("wait"), kExpungeWaitMax,
                                             storage::BareNumber::kSeconds);
    if (!wait.ok()) {
      return absl::InvalidArgumentError(
          absl::StrCat("invalid value for --wait: ", wait.status().message()));
    }
    body["wait_seconds"] = absl::ToInt64Seconds(absl::Ceil(*wait, absl::Seconds(1)));
  }
  if (arguments.options.contains("backups")) body["backup_directory"] = arguments.Option("backups");
  call.body = admin::JsonText(body);
  return call;
}

void WriteExpungeReport(const admin::Json& body, std::ostream& out) {
  const bool is_dry_run = body.value("dry_run", false);
  for (const admin::Json& removal : body.at("removals")) {
    const admin::Json& count = removal.at("objects");
    out << (is_dry_run ? "would remove " : "removed ") << PrintableValue(count)
        << (count == 1 ? " object from " : " objects from ") << PrintableValue(removal.at("path"))
        << "\n";
  }
  for (const admin::Json& holder : body.at("holders")) {
    std::vector<std::string> nodes;
    for (const admin::Json& node : holder.at("nodes")) nodes.push_back(PrintableValue(node));
    const std::string name = Printable(BytesOfField(holder, "name"));
    const std::string detail = Printable(BytesOfField(holder, "detail"));
    out << "held by " << PrintableValue(holder.at("kind")) << " "
        << (holder.at("kind") == "ref" ? absl::StrCat(detail, " of ", name)
                                       : absl::StrCat(name, ": ", detail));
    if (!nodes.empty()) out << " (on " << absl::StrJoin(nodes, ", ") << ")";
    out << "\n";
  }
  for (const admin::Json& backup : body.at("backups"))
    out << "in backups: " << PrintableValue(backup) << "\n";
  for (const admin::Json& warning : body.at("warnings"))
    out << "warning: " << PrintableValue(warning) << "\n";
  if (body.value("ok", false)) {
    out << "The objects are not in the store.\n";
  } else if (is_dry_run) {
    out << "The objects are in the store. Nothing was changed.\n";
  } else {
    out << "The objects are NOT gone"
        << (body.at("removals").empty() ? ", and none was removed" : "")
        << ". Deal with each holder, then run this command again.\n";
  }
  if (!body.at("backups").empty() && body.value("ok", false)) {
    out << "The backups still have them. Take a `backup create --full`, then prune the earlier "
           "backups, which gives up their restore points.\n";
  } else if (!body.value("backups_searched", true) && body.value("ok", false)) {
    out << "The backups may still have them. Make them readable, then run this command again.\n";
  }
}

Outcome RunExpungeVerb(VerbContext& context) {
  absl::StatusOr<admin::Call> call = ExpungeCall(context.arguments());
  if (!call.ok()) return {ExitCode::kUsage, call.status()};
  const absl::StatusOr<admin::Reply> reply = context.Send(*std::move(call));
  Outcome outcome = context.Show(reply);
  if (outcome.code == ExitCode::kOk &&
      (!reply->body.at("backups").empty() || !reply->body.value("backups_searched", true))) {
    outcome.code = ExitCode::kLeftInBackups;
  }
  return outcome;
}

}  // namespace

VerbGroup ExpungeVerbs() {
  AdminVerb expunge = {
      {{"objects", "expunge"},
       "remove objects, such as a leaked secret, from the fork network and every file of the store",
       {"PATH", "ID..."},
       2,
       {"dry-run", "wait", "backups"}},
      ExpungeCall,
      {.write = WriteExpungeReport},
      VerbTarget::kStoreOrServer,
      RunExpungeVerb};
  return {
      {std::move(expunge)},
      {{"wait", "TIME", "how long to wait for readers, consumers and other nodes (15s)"},
       {"backups", "DIRECTORY", "also list the backups in this directory that have the objects"}}};
}

}  // namespace repotxn::cli
