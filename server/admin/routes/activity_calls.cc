// The routes that show what a store is doing.
#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/time/clock.h"
#include "absl/time/time.h"
#include "server/admin/base/bucket_json.h"
#include "server/admin/routes/hidden_refs.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"
#include "txn/activity.h"
#include "txn/backup.h"

namespace repotxn::admin {
namespace {

// How long a request with a deadline works on measuring the store.
constexpr absl::Duration kDiskUsagePatience = absl::Milliseconds(500);
constexpr int kContendedKeysShown = 10;

std::string ActivityTime(absl::Time time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", time, absl::UTCTimeZone());
}

// Rounded to microseconds, which keeps the text short.
double ActivitySeconds(absl::Duration duration) {
  return static_cast<double>(absl::ToInt64Microseconds(duration)) / 1e6;
}

// Tells whose memory the reply describes: a follower has none of the owner's activity.
Reply ActivityReply(txn::Store& store) {
  Reply reply;
  reply.body["from_owner"] = store.activity()->is_owner();
  return reply;
}

// Whether the caller could learn the name of `key` through another route.
bool MaySeeName(const Matched& matched, txn::Transaction& reader, const txn::ConflictKey& key) {
  if (key.kind == "path" || key.kind == "group" || key.kind == "link") return true;
  if (key.kind != "ref" && key.kind != "ref prefix") return false;
  // The settings of a repository that has been deleted cannot be read.
  const auto path = txn::RepositoryPath::Parse(key.repository);
  if (!path.ok()) return false;
  const absl::StatusOr<RepositoryId> id = reader.OpenRepository(*path);
  if (!id.ok()) return false;
  const absl::StatusOr<HiddenRefs> hidden = HiddenRefs::For(matched.call, reader, *id);
  return hidden.ok() && !hidden->Hides(key.name);
}

Json ConflictKeyJson(const Matched& matched, txn::Transaction* reader,
                     const txn::ConflictKey& key) {
  if (key.kind.empty()) return nullptr;
  Json json = {{"kind", key.kind}, {"repository", key.repository}};
  const bool is_shown = matched.call.right >= Right::kAdmin ||
                        (reader != nullptr && MaySeeName(matched, *reader, key));
  SetBytes(json, "name", is_shown ? key.name : "");
  return json;
}

Json ConflictPartyJson(const TransactionId& id, const std::string& actor, const char* lsn_field,
                       wal::Lsn lsn) {
  if (id.IsZero()) return nullptr;
  Json json = {{"id", id.ToHex()}};
  SetBytes(json, "actor", actor);
  json[lsn_field] = lsn.value();
  return json;
}

Json DiskStatusJson(const Matched& matched) {
  txn::Activity& activity = *matched.store.activity();
  Json json = {{"free_bytes", nullptr}, {"used_bytes", nullptr}};
  if (const auto free = activity.FreeBytes(); free.ok()) json["free_bytes"] = *free;
  // A store that is open for one command has no later chance to finish.
  const auto measured = activity.MeasureDisk(matched.call.deadline == absl::InfiniteFuture()
                                                 ? absl::InfiniteDuration()
                                                 : kDiskUsagePatience);
  if (!measured.ok()) {
    json["problem"] = std::string(measured.status().message());
  } else if (const std::optional<txn::DiskUsage>& usage = *measured) {
    json["used_bytes"] = usage->total();
    json["repositories_bytes"] = usage->repositories;
    json["log_bytes"] = usage->log;
    json["metadata_bytes"] = usage->metadata;
    json["other_bytes"] = usage->other;
    json["measured_at"] = ActivityTime(usage->measured_at);
    json["free_inodes"] = usage->free_inodes ? Json(*usage->free_inodes) : Json();
    json["largest"] = Json::array();
    for (const txn::RepositoryUsage& each : usage->largest) {
      if (!matched.call.prefix.Covers(each.path)) continue;
      json["largest"].push_back({{"id", each.id.ToHex()},
                                 {"path", each.path},
                                 {"deleted", each.is_deleted},
                                 {"bytes", each.bytes},
                                 {"inodes", each.inodes}});
    }
  }
  return json;
}

Json LastBackupJson(const txn::BackupStatus& status) {
  Json json = {{"last", nullptr}, {"running", status.backups_running}, {"archive", nullptr}};
  if (const auto& last = status.last_backup) {
    json["last"] = {{"id", last->id},
                    {"time", ActivityTime(last->time)},
                    {"lsn", last->lsn.value()},
                    {"bytes", last->bytes}};
  }
  if (status.is_archiving) {
    json["archive"] = {{"lsn", status.archived_lsn.value()},
                       {"lag_entries", status.archive_lag_entries}};
  }
  return json;
}

Json HoldsJson(const Matched& matched) {
  Json list = Json::array();
  for (const txn::HeldFiles& held : matched.store.activity()->Holds()) {
    if (!held.repository.empty() && !matched.call.prefix.Covers(held.repository)) continue;
    list.push_back({{"holder", held.holder},
                    {"keeps", held.keeps},
                    {"repository", held.repository.empty() ? Json() : Json(held.repository)},
                    {"since_lsn", held.since ? Json(held.since->value()) : Json()},
                    {"replaced_packs", held.replaced_packs}});
  }
  return list;
}

absl::StatusOr<Reply> ShowStoreStatus(const Matched& matched) {
  txn::Store& store = matched.store;
  const std::vector<txn::HealthReason> reasons = txn::CheckHealth(store);
  Reply reply;
  Json& body = reply.body;
  body["healthy"] = absl::c_all_of(reasons, [](const auto& reason) { return reason.is_warning; });
  body["reasons"] = Json::array();
  for (const txn::HealthReason& reason : reasons) {
    body["reasons"].push_back({{"severity", reason.is_warning ? "warning" : "error"},
                               {"code", reason.code},
                               {"message", reason.message}});
  }
  const txn::StoreMetrics metrics = store.Metrics();
  body["time"] = ActivityTime(absl::Now());
  body["incarnation"] = store.incarnation().ToHex();
  body["committed_lsn"] = metrics.committed_lsn;
  body["materialized_lsn"] = metrics.materialized_lsn;
  body["applied_lsn"] = metrics.applied_lsn;
  body["oldest_snapshot_lsn"] = metrics.oldest_snapshot_lsn;
  body["commits"] = metrics.commits;
  body["conflicts"] = metrics.conflicts;
  body["open_transactions"] = store.activity()->OpenTransactions().size();
  body["holds"] = HoldsJson(matched);
  body["disk"] = DiskStatusJson(matched);
  body["backup"] = LastBackupJson(store.backups()->Status());
  const txn::ScrubOverview scrub = store.ScrubStatus();
  body["scrub"] = {
      {"pass_completed_at",
       scrub.pass_completed_at ? Json(ActivityTime(*scrub.pass_completed_at)) : Json()},
      {"repositories_damaged", scrub.repositories_damaged},
      {"repositories_without_inventory", scrub.repositories_without_inventory},
      {"without_inventory", Json::array()}};
  for (const auto& [path, reason] : scrub.without_inventory) {
    if (!matched.call.prefix.Covers(path)) continue;
    Json& item = body["scrub"]["without_inventory"].emplace_back(Json{{"path", path}});
    SetBytes(item, "reason", reason);
  }
  const txn::CacheStatus cache = store.cache()->Status();
  body["bucket"] = cache.state == txn::CacheStatus::State::kNone ? Json() : CacheStatusJson(cache);
  body["crash_recovery"] =
      metrics.follows_crash ? Json{{"entries_redone", metrics.entries_redone}} : Json();
  body["cluster"] = nullptr;  // A cluster node fills it in.
  return reply;
}

absl::StatusOr<Reply> ShowActivity(const Matched& matched) {
  Reply reply = ActivityReply(matched.store);
  Json samples = Json::array();
  for (const txn::ActivitySample& sample : matched.store.activity()->Samples()) {
    Json json = {{"time", ActivityTime(sample.end)},
                 {"seconds", ActivitySeconds(sample.length)},
                 {"commits", sample.commits},
                 {"conflicts", sample.conflicts}};
    if (sample.commits > 0) {
      json["latency_seconds"] = {{"mean", ActivitySeconds(sample.latency_mean)},
                                 {"p50", ActivitySeconds(sample.latency_median)},
                                 {"p99", ActivitySeconds(sample.latency_p99)}};
    }
    samples.push_back(std::move(json));
  }
  reply.body["samples"] = std::move(samples);
  return reply;
}

absl::StatusOr<Reply> ListConflicts(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const int limit, LimitOf(matched.call));
  txn::Activity& activity = *matched.store.activity();
  const bool is_admin = matched.call.right >= Right::kAdmin;
  // The list is also wanted from a store that cannot begin a transaction.
  const auto reader = is_admin ? nullptr : BeginRead(matched.store, matched.call).value_or(nullptr);
  Json conflicts = Json::array();
  for (const txn::Conflict& conflict : activity.RecentConflicts(limit)) {
    const std::string rule(locks::ConflictRuleText(conflict.rule));
    conflicts.push_back({{"time", ActivityTime(conflict.time)},
                         {"rule", rule},
                         {"key", ConflictKeyJson(matched, reader.get(), conflict.key)},
                         {"loser", ConflictPartyJson(conflict.loser, conflict.loser_actor,
                                                     "snapshot_lsn", conflict.snapshot_lsn)},
                         {"winner", ConflictPartyJson(conflict.winner, conflict.winner_actor, "lsn",
                                                      conflict.winner_lsn)},
                         {"message", is_admin ? conflict.message : rule}});
  }
  Json contended = Json::array();
  for (const txn::ContendedKey& key : activity.ContendedKeys(kContendedKeysShown)) {
    contended.push_back({{"key", ConflictKeyJson(matched, reader.get(), key.key)},
                         {"conflicts", key.conflicts},
                         {"last_time", ActivityTime(key.last_time)}});
  }
  Reply reply = ActivityReply(matched.store);
  reply.body["conflicts"] = std::move(conflicts);
  reply.body["contended_keys"] = std::move(contended);
  return reply;
}

absl::StatusOr<Reply> ListOpenTransactions(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const int limit, LimitOf(matched.call));
  std::vector<txn::OpenTransaction> all = matched.store.activity()->OpenTransactions();
  Reply reply = ActivityReply(matched.store);
  reply.body["total"] = all.size();
  all.resize(std::min(all.size(), static_cast<size_t>(limit)));
  Json list = Json::array();
  for (const txn::OpenTransaction& open : all) {
    Json json = {{"id", open.id.ToHex()}};
    SetBytes(json, "actor", open.actor);
    SetBytes(json, "origin", open.origin);
    json["state"] = open.state;
    json["access"] = open.is_read_only ? "read" : "write";
    json["age_seconds"] = ActivitySeconds(open.age);
    json["idle_seconds"] = ActivitySeconds(open.idle);
    json["snapshot_lsn"] = open.snapshot_lsn ? Json(open.snapshot_lsn->value()) : Json();
    json["repositories"] = open.repositories;
    json["more_repositories"] = open.has_more_repositories;
    list.push_back(std::move(json));
  }
  reply.body["transactions"] = std::move(list);
  return reply;
}

absl::StatusOr<Reply> AbortOpenTransaction(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const TransactionId id, TransactionId::FromHex(matched.owner));
  REPOTXN_RETURN_IF_ERROR(matched.store.activity()->Abort(id, matched.call.actor));
  Reply reply;
  reply.body = {{"id", id.ToHex()}, {"aborted", true}};
  return reply;
}

}  // namespace

std::vector<RouteRule> ActivityRoutes() {
  using enum Right;
  using enum PrefixRule;
  const RouteTraits list = {.query = {"limit"}, .prefers_owner = true};
  return {
      {"GET", "status", ShowStoreStatus, kRead, kStore, {.is_local = true, .shows_cluster = true}},
      {"GET", "activity", ShowActivity, kRead, kStore, {.prefers_owner = true}},
      {"GET", "conflicts", ListConflicts, kRead, kStore, list},
      {"GET", "transactions", ListOpenTransactions, kRead, kStore, list},
      {"POST", "transactions/-/abort", AbortOpenTransaction, kAdmin, kStore},
  };
}

}  // namespace repotxn::admin
