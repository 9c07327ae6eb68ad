// The ref history: listing it, and restoring refs from it.
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/base/point_in_time.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/read_only.h"
#include "txn/ref_history.h"

namespace repotxn::admin {
namespace {

using RefTransitions = std::vector<txn::RefTransition>;

void AddRefTransition(const txn::RefTransition& change, Json& item) {
  SetBytes(item, "name", change.name.text());
  SetBytes(item, "old", change.old_value.ToString());
  SetBytes(item, "new", change.new_value.ToString());
}

Json RefTransitionsToJson(const RefTransitions& changes) {
  Json list = Json::array();
  for (const txn::RefTransition& change : changes) AddRefTransition(change, list.emplace_back());
  return list;
}

Json RefLogStartToJson(const txn::RefLogStart& start) {
  const char* reason = "unrecorded";
  if (start.reason == txn::RefLogStart::Reason::kCreated) reason = "created";
  if (start.reason == txn::RefLogStart::Reason::kExpired) reason = "expired";
  return {
      {"lsn", start.lsn.value()}, {"time", txn::FormatRefLogTime(start.time)}, {"reason", reason}};
}

absl::StatusOr<txn::RefLogQuery> ReadRefLogQuery(const Call& call) {
  txn::RefLogQuery query;
  REPOTXN_ASSIGN_OR_RETURN(query.limit, LimitOf(call));
  if (const auto ref = call.query.find("ref"); ref != call.query.end()) {
    REPOTXN_ASSIGN_OR_RETURN(query.ref, refs::RefName::Parse(ref->second));
  }
  if (const auto after = call.query.find("after"); after != call.query.end()) {
    const std::vector<std::string> parts = absl::StrSplit(after->second, '-');
    uint64_t lsn = 0;
    if (parts.size() != 2 || !absl::SimpleAtoi(parts[0], &lsn) ||
        !absl::SimpleAtoi(parts[1], &query.from.index)) {
      return FieldError("invalid cursor: expected the field next of the previous page", "after");
    }
    query.from.lsn = wal::Lsn(lsn);
  }
  return query;
}

absl::StatusOr<txn::RefRestoreOptions> ReadRefRestore(const txn::Store& store, JsonFields& fields) {
  REPOTXN_ASSIGN_OR_RETURN(const auto at, fields.OptionalString("at"));
  REPOTXN_ASSIGN_OR_RETURN(const auto before, fields.OptionalString("before"));
  if (at.has_value() == before.has_value())
    return FieldError("expected exactly one of the fields at and before", "at");
  REPOTXN_ASSIGN_OR_RETURN(
      const PointInTime point,
      ParsePointInTime(at.value_or(before.value_or("")), storage::Clock::System()->Now()));
  REPOTXN_RETURN_IF_ERROR(point.CheckIncarnation(store.incarnation()));
  const wal::Lsn lsn = point.lsn.value_or(wal::Lsn::Zero());
  if (before && lsn == wal::Lsn::Zero())
    return FieldError("invalid point: expected the LSN of a change", "before");
  txn::RefRestoreOptions options{.at = before ? lsn.Previous() : lsn};
  if (point.time) options.at = *point.time;

  REPOTXN_ASSIGN_OR_RETURN(const auto text, fields.OptionalString("ref"));
  REPOTXN_ASSIGN_OR_RETURN(const auto hex, fields.OptionalString("ref_hex"));
  if (text || hex) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string name, fields.Bytes("ref"));
    REPOTXN_ASSIGN_OR_RETURN(options.ref, refs::RefName::Parse(name));
  }
  return options;
}

// The changes that the entry at `lsn` made in the repository of the call.
absl::StatusOr<RefTransitions> RefChangesAt(const Matched& matched, wal::Lsn lsn) {
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  RefTransitions changes;
  std::optional<txn::RefLogCursor> next = txn::RefLogCursor{lsn};
  while (next && next->lsn == lsn) {
    REPOTXN_ASSIGN_OR_RETURN(txn::RefLogPage page,
                             matched.store.ref_history()->Log(
                                 id, {.from = *next, .limit = 1000, .allows_stale_reads = true}));
    for (txn::RefLogEntry& entry : page.entries) {
      if (entry.lsn == lsn) changes.push_back(std::move(entry.change));
    }
    next = page.next;
  }
  return changes;
}

absl::StatusOr<Reply> ListRefLog(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(txn::RefLogQuery query, ReadRefLogQuery(matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  query.allows_stale_reads = true;
  REPOTXN_ASSIGN_OR_RETURN(const txn::RefLogPage page, matched.store.ref_history()->Log(id, query));
  Json changes = Json::array();
  for (const txn::RefLogEntry& entry : page.entries) {
    Json& item = changes.emplace_back();
    item["lsn"] = entry.lsn.value();
    item["time"] = txn::FormatRefLogTime(entry.time);
    SetBytes(item, "actor", entry.actor);
    SetBytes(item, "origin", entry.origin);
    AddRefTransition(entry.change, item);
  }
  Reply reply;
  reply.body["changes"] = std::move(changes);
  if (page.next) reply.body["next"] = absl::StrCat(page.next->lsn.value(), "-", page.next->index);
  if (page.start) reply.body["complete_since"] = RefLogStartToJson(*page.start);
  return reply;
}

absl::StatusOr<Reply> RestoreRefs(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(auto options, ReadRefRestore(matched.store, fields));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_dry_run, fields.BoolOr("dry_run", false));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  bool has_skipped_head = false;
  options.has_skipped_head = &has_skipped_head;
  const auto with_skipped = [&](Reply reply) {
    if (has_skipped_head) reply.body["skipped"] = Json::array({"HEAD"});
    return reply;
  };
  RefTransitions changes;
  const auto stage = [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
    REPOTXN_ASSIGN_OR_RETURN(changes,
                             matched.store.ref_history()->StageRestore(transaction, id, options));
    return absl::OkStatus();
  };
  if (is_dry_run) {
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction,
                             txn::BeginDryRun(matched.store, matched.call.deadline));
    REPOTXN_RETURN_IF_ERROR(stage(*transaction));
    // Only a commit checks the switch.
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
    REPOTXN_ASSIGN_OR_RETURN(const bool is_read_only, txn::IsReadOnly(*transaction, id));
    if (is_read_only && !changes.empty())
      return absl::PermissionDeniedError(
          absl::StrCat("repository ", matched.owner, " is read-only"));
    return with_skipped(
        Reply{200, {{"dry_run", true}, {"changes", RefTransitionsToJson(changes)}}});
  }
  Reply reply = Commit(matched, stage);
  if (reply.body.value("outcome", "") != "committed") return reply;
  if (!matched.call.request_id.empty()) {
    // The call may repeat an earlier one, whose changes only the history knows.
    auto committed = RefChangesAt(matched, wal::Lsn(reply.body["lsn"].get<uint64_t>()));
    if (!committed.ok()) return reply;
    changes = *std::move(committed);
  }
  reply.body["changes"] = RefTransitionsToJson(changes);
  return with_skipped(std::move(reply));
}

}  // namespace

std::vector<RouteRule> RefHistoryRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"GET",
       "repositories/-/ref-log",
       ListRefLog,
       kAdmin,
       kOwner,
       {.query = {"ref", "after", "limit"}}},
      {"POST",
       "repositories/-/restore-refs",
       RestoreRefs,
       kAdmin,
       kOwner,
       {.takes_body = true, .dry_run_is_read = true}},
  };
}

}  // namespace repotxn::admin
