// Removes objects from every file of the store (services/expunge.h).
#include <string>
#include <utility>
#include <vector>

#include "server/admin/base/json_fields.h"
#include "server/admin/routes/backup_calls.h"
#include "server/admin/routes/routes.h"
#include "services/expunge.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

absl::StatusOr<std::vector<ObjectId>> ReadExpungedObjects(JsonFields& fields) {
  REPOTXN_ASSIGN_OR_RETURN(const auto texts, fields.OptionalStrings("objects"));
  if (!texts) return FieldError("missing field: expected a list of object ids", "objects");
  std::vector<ObjectId> objects;
  for (const std::string& text : *texts) {
    const auto oid = ObjectId::FromHex(text);
    if (!oid.ok()) return FieldError("invalid object id: expected 40 or 64 hex digits", "objects");
    objects.push_back(*oid);
  }
  return objects;
}

absl::StatusOr<txn::ExpungeOptions> ReadExpungeOptions(const Matched& matched, JsonFields& fields) {
  txn::ExpungeOptions options;
  options.cancellation = matched.call.cancellation;
  options.progress = matched.call.progress;
  REPOTXN_ASSIGN_OR_RETURN(options.dry_run, fields.BoolOr("dry_run", false));
  REPOTXN_ASSIGN_OR_RETURN(const auto wait, fields.OptionalInteger("wait_seconds"));
  if (wait && *wait < 0) return FieldError("invalid time: expected zero or more", "wait_seconds");
  if (wait) options.wait = absl::Seconds(*wait);
  REPOTXN_ASSIGN_OR_RETURN(const auto directory, fields.OptionalString("backup_directory"));
  if (directory) {
    REPOTXN_ASSIGN_OR_RETURN(options.backup_directory,
                             matched.backup_host->paths.Resolve(*directory, "backup_directory"));
  }
  return options;
}

absl::StatusOr<Reply> Expunge(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse(matched.owner));
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const auto objects, ReadExpungedObjects(fields));
  REPOTXN_ASSIGN_OR_RETURN(const auto options, ReadExpungeOptions(matched, fields));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const txn::ExpungeReport report,
                           matched.store.expunger()->Expunge(path, objects, options));
  Reply reply;
  reply.body = {{"ok", report.is_gone},      {"dry_run", options.dry_run},
                {"removals", Json::array()}, {"holders", Json::array()},
                {"backups", report.backups}, {"warnings", report.warnings}};
  reply.body["backups_searched"] = report.are_backups_searched;
  for (const txn::ExpungeReport::Removal& removal : report.removals)
    reply.body["removals"].push_back({{"path", removal.path}, {"objects", removal.objects}});
  for (const txn::ExpungeHolder& holder : report.holders) {
    Json item = {{"kind", std::string(txn::ExpungeHolderKindName(holder.kind))}};
    SetBytes(item, "name", holder.name);
    SetBytes(item, "detail", holder.detail);
    item["nodes"] = holder.nodes;
    reply.body["holders"].push_back(std::move(item));
  }
  return reply;
}

}  // namespace

std::vector<RouteRule> ExpungeRoutes() {
  // A fork network, and the holders that it names, may lie outside any prefix.
  return {{"POST",
           "repositories/-/expunge",
           Expunge,
           Right::kAdmin,
           PrefixRule::kStore,
           {.takes_body = true, .kind = CallKind::kLong, .on_repeat = OnRepeat::kRunAgain}}};
}

}  // namespace repotxn::admin
