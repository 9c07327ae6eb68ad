// The verbs `status`, `txn` and `conflicts`.
#include <array>
#include <cstddef>
#include <ostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "absl/time/time.h"
#include "server/admin/base/call.h"
#include "server/cli/base/answer.h"
#include "server/cli/verbs/admin_verbs.h"
#include "server/cli/verbs/bucket_verbs.h"
#include "server/cli/verbs/show_reply.h"
#include "server/cli/verbs/verb_groups.h"

namespace repotxn::cli {
namespace {

// "-" for what is missing or empty.
std::string ActivityCell(const Json& object, const char* field) {
  const Json value = object.is_object() ? object.value(field, Json()) : Json();
  const std::string text = value.is_null() ? "" : PrintableValue(value);
  return text.empty() ? "-" : text;
}

std::string ActivityBytes(const Json& bytes) {
  constexpr std::array kUnits = {"B", "KiB", "MiB", "GiB", "TiB"};
  double value = bytes.get<double>();
  size_t unit = 0;
  for (; value >= 1024 && unit + 1 < kUnits.size(); ++unit) value /= 1024;
  return absl::StrFormat("%.*f %s", unit == 0 ? 0 : 1, value, kUnits[unit]);
}

std::string ActivityDuration(const Json& seconds) {
  const absl::Duration duration = absl::Seconds(seconds.get<double>());
  return absl::FormatDuration(absl::Trunc(
      duration, duration < absl::Seconds(1) ? absl::Milliseconds(1) : absl::Seconds(1)));
}

std::string ConflictKeyText(const Json& key) {
  if (key.is_null()) return "-";
  std::string text = ActivityCell(key, "kind");
  if (!key.value("name", "").empty()) absl::StrAppend(&text, " ", ActivityCell(key, "name"));
  if (!key.value("repository", "").empty()) {
    absl::StrAppend(&text, text == "repository" ? " " : " in ", ActivityCell(key, "repository"));
  }
  return text;
}

std::string DiskStatusText(const Json& disk) {
  std::string text;
  if (disk.contains("problem")) {
    text = "size unknown: " + ActivityCell(disk, "problem");
  } else if (disk.at("used_bytes").is_null()) {
    text = "size is being measured";
  } else {
    text = absl::StrCat(ActivityBytes(disk.at("used_bytes")), " used (repositories ",
                        ActivityBytes(disk.at("repositories_bytes")), ", log ",
                        ActivityBytes(disk.at("log_bytes")), ")");
  }
  if (disk.at("free_bytes").is_null()) return text;
  return absl::StrCat(text, ", ", ActivityBytes(disk.at("free_bytes")), " free");
}

void WriteClusterNodes(const Json& cluster, std::ostream& out) {
  TextRows rows = {{"NODE", "ROLE", "ANSWERS", "LSN", "BEHIND", "FREE", "URL"}};
  for (const Json& node : cluster.at("members")) {
    rows.push_back({ActivityCell(node, "name"), ActivityCell(node, "role"),
                    node.value("answers", false) ? "yes" : "no",
                    ActivityCell(node, "committed_lsn"), ActivityCell(node, "missing_entries"),
                    node.contains("free_bytes") ? ActivityBytes(node.at("free_bytes")) : "-",
                    ActivityCell(node, "url")});
  }
  out << "\n";
  WriteRows(rows, out);
}

void WriteHolds(const Json& holds, std::ostream& out) {
  if (holds.empty()) return;
  TextRows rows = {{"HOLDER", "KEEPS", "OF", "SINCE LSN", "REPLACED PACKS"}};
  for (const Json& hold : holds) {
    rows.push_back(
        {ActivityCell(hold, "holder"), ActivityCell(hold, "keeps"),
         hold.at("repository").is_null() ? "the store" : ActivityCell(hold, "repository"),
         ActivityCell(hold, "since_lsn"), ActivityCell(hold, "replaced_packs")});
  }
  out << "\n";
  WriteRows(rows, out);
}

void WriteLargestRepositories(const Json& disk, std::ostream& out) {
  TextRows rows = {{"LARGEST REPOSITORIES", "SIZE", "INODES"}};
  for (const Json& each : disk.value("largest", Json::array())) {
    const std::string deleted = absl::StrCat(" (deleted; id ", ActivityCell(each, "id"), ")");
    rows.push_back({ActivityCell(each, "path") + (each.value("deleted", false) ? deleted : ""),
                    ActivityBytes(each.at("bytes")), ActivityCell(each, "inodes")});
  }
  if (!disk.contains("largest")) return;
  rows.push_back({"(free)",
                  disk.at("free_bytes").is_null() ? "-" : ActivityBytes(disk.at("free_bytes")),
                  ActivityCell(disk, "free_inodes")});
  out << "\n";
  WriteRows(rows, out);
}

// A large push fails long before the disk counts as full.
bool IsShortOfSpace(const Json& status) {
  for (const Json& reason : status.at("reasons")) {
    if (reason.at("code") == "disk_full" || reason.at("code") == "housekeeping_put_off")
      return true;
  }
  const Json &free = status.at("disk").at("free_bytes"), &used = status.at("disk").at("used_bytes");
  return !free.is_null() && !used.is_null() && free.get<int64_t>() < used.get<int64_t>() / 4;
}

void WriteStoreStatus(const Json& body, std::ostream& out) {
  out << (body.at("healthy").get<bool>() ? "healthy\n" : "unhealthy\n");
  for (const Json& reason : body.at("reasons")) {
    out << "  " << ActivityCell(reason, "severity") << ": " << ActivityCell(reason, "message")
        << "\n";
  }
  const Json& cluster = body.at("cluster");
  const Json& last = body.at("backup").at("last");
  const Json& archive = body.at("backup").at("archive");
  const Json& scrubbed = body.at("scrub").at("pass_completed_at");
  TextRows rows = {
      {"LSN", absl::StrCat("committed ", ActivityCell(body, "committed_lsn"), ", materialized ",
                           ActivityCell(body, "materialized_lsn"), ", applied ",
                           ActivityCell(body, "applied_lsn"))},
      {cluster.is_null() ? "transactions" : "transactions here",
       absl::StrCat(ActivityCell(body, "open_transactions"), " open; ",
                    ActivityCell(body, "commits"), " commits and ", ActivityCell(body, "conflicts"),
                    " conflicts since the start")},
      {"disk", DiskStatusText(body.at("disk"))},
      {"last backup", last.is_null() ? "never"
                                     : absl::StrCat(ActivityCell(last, "time"), " at LSN ",
                                                    ActivityCell(last, "lsn"), " (",
                                                    ActivityCell(last, "id"), ")")},
      {"log archive", archive.is_null()
                          ? "off"
                          : absl::StrCat("at LSN ", ActivityCell(archive, "lsn"), ", ",
                                         ActivityCell(archive, "lag_entries"), " entries behind")},
      {"last scrub", scrubbed.is_null() ? "never" : PrintableValue(scrubbed)}};
  // A server of 0.8.0, as during a rolling upgrade, sends no such field.
  if (const Json recovery = body.value("crash_recovery", Json()); !recovery.is_null()) {
    rows.push_back({"last start", absl::StrCat("recovered from a crash; log entries redone: ",
                                               ActivityCell(recovery, "entries_redone"))});
  }
  if (const Json& bucket = body.at("bucket"); !bucket.is_null()) {
    for (auto& row : BucketSummaryRows(bucket)) rows.push_back(std::move(row));
  }
  if (!cluster.is_null()) rows.insert(rows.begin(), {"this node", ActivityCell(cluster, "node")});
  out << "\n";
  WriteRows(rows, out);
  if (IsShortOfSpace(body)) WriteLargestRepositories(body.at("disk"), out);
  WriteHolds(body.value("holds", Json::array()), out);
  if (!cluster.is_null()) WriteClusterNodes(cluster, out);
}

void NoteIfNotFromOwner(const Json& body, std::ostream& out) {
  if (!body.value("from_owner", true)) out << "note: this is not the answer of the log's owner\n";
}

void WriteOpenTransactions(const Json& body, std::ostream& out) {
  NoteIfNotFromOwner(body, out);
  const Json& list = body.at("transactions");
  if (list.empty()) {
    out << "no open transactions\n";
    return;
  }
  TextRows rows = {
      {"ID", "STATE", "ACCESS", "AGE", "IDLE", "SNAPSHOT", "ACTOR", "ORIGIN", "REPOSITORIES"}};
  for (const Json& open : list) {
    auto repositories = open.at("repositories").get<std::vector<std::string>>();
    if (open.value("more_repositories", false)) repositories.emplace_back("...");
    rows.push_back({ActivityCell(open, "id"), ActivityCell(open, "state"),
                    ActivityCell(open, "access"), ActivityDuration(open.at("age_seconds")),
                    ActivityDuration(open.at("idle_seconds")), ActivityCell(open, "snapshot_lsn"),
                    ActivityCell(open, "actor"), ActivityCell(open, "origin"),
                    repositories.empty() ? "-" : Printable(absl::StrJoin(repositories, " "))});
  }
  WriteRows(rows, out);
  const auto total = body.at("total").get<size_t>();
  if (total > list.size()) out << "and " << total - list.size() << " newer ones; see --limit\n";
}

void WriteAbortedTransaction(const Json& body, std::ostream& out) {
  out << "aborted transaction " << ActivityCell(body, "id") << "\n";
}

void WriteRecentConflicts(const Json& body, std::ostream& out) {
  NoteIfNotFromOwner(body, out);
  if (body.at("conflicts").empty()) out << "no recent conflicts\n";
  for (const Json& conflict : body.at("conflicts")) {
    const Json& loser = conflict.at("loser");
    const Json& winner = conflict.at("winner");
    const Json& key = conflict.at("key");
    out << ActivityCell(conflict, "time") << "  " << ConflictKeyText(key) << ": "
        << ActivityCell(conflict, "rule") << "\n";
    TextRows rows = {{"  lost", ActivityCell(loser, "id"), ActivityCell(loser, "actor"),
                      "snapshot at LSN " + ActivityCell(loser, "snapshot_lsn")}};
    if (!winner.is_null()) {
      rows.push_back({"  won", ActivityCell(winner, "id"), ActivityCell(winner, "actor"),
                      "committed at LSN " + ActivityCell(winner, "lsn")});
    }
    WriteRows(rows, out);
    if (!key.is_null()) out << "  " << ActivityCell(conflict, "message") << "\n";
  }
  if (body.at("contended_keys").empty()) return;
  TextRows rows = {{"CONFLICTS", "MOST CONTENDED KEYS OF THE LAST HOUR"}};
  for (const Json& key : body.at("contended_keys")) {
    rows.push_back({ActivityCell(key, "conflicts"), ConflictKeyText(key.at("key"))});
  }
  out << "\n";
  WriteRows(rows, out);
}

absl::StatusOr<admin::Call> ConflictsCall(const AdminArguments& arguments) {
  admin::Call call;
  call.path = "conflicts";
  call.query["limit"] = arguments.options.contains("limit") ? arguments.Option("limit") : "20";
  return call;
}

}  // namespace

VerbGroup ActivityVerbs() {
  std::vector<AdminVerb> verbs = {
      {{{"status"},
        "show health, positions, disk use, backup, scrub and nodes; exits 1 if unhealthy",
        {},
        0,
        {}},
       {"GET", "status"},
       {.write = WriteStoreStatus}},
      {{{"txn", "list"}, "list open transactions and pushes, oldest first", {}, 0, {"limit"}},
       {"GET", "transactions", {{"limit", "--limit"}}},
       {.write = WriteOpenTransactions}},
      {{{"txn", "abort"},
        "abort an open transaction or push, unless it is committing",
        {"ID"},
        1,
        {}},
       {"POST", "transactions/$1/-/abort"},
       {.write = WriteAbortedTransaction}},
      {{{"conflicts"}, "show recent conflicts and the most contended keys", {}, 0, {"limit"}},
       ConflictsCall,
       {.write = WriteRecentConflicts}},
  };
  return {std::move(verbs)};
}

}  // namespace repotxn::cli
