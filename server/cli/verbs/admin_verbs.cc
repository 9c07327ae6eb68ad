#include "server/cli/verbs/admin_verbs.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "absl/strings/substitute.h"
#include "absl/time/clock.h"
#include "server/admin/base/point_in_time.h"
#include "server/cli/verbs/verb_groups.h"
#include "storage/base/check.h"
#include "storage/object_id.h"
#include "storage/ref_format.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"
#include "txn/housekeeping_plan.h"
#include "txn/repository_path.h"

namespace repotxn::cli {
namespace {

using admin::Call;
using admin::Json;
using admin::JsonText;
using Arguments = AdminArguments;
using CallOr = absl::StatusOr<Call>;

constexpr int64_t kGraceDaysMax = 36'500;

Call Of(const std::string& method, const std::string& path, const Arguments& arguments) {
  Call call;
  call.method = method;
  call.path = path;
  call.request_id = arguments.Option("request-id");
  return call;
}

std::string Repository(const Arguments& arguments, absl::string_view part = "") {
  return absl::StrCat("repositories/", arguments.Operand(0), part.empty() ? "" : "/-/", part);
}

CallOr ShowOrSetSwitch(const Arguments& a, absl::string_view part, const char* field) {
  if (a.operands.size() < 2) return Of("GET", Repository(a, part), a);
  Call call = Of("PUT", Repository(a, part), a);
  // The route refuses any other word.
  const bool is_state = a.Operand(1) == "on" || a.Operand(1) == "off";
  call.body = JsonText({{field, is_state ? Json(a.Operand(1) == "on") : Json()}});
  return call;
}
CallOr RepoReadOnly(const Arguments& a) { return ShowOrSetSwitch(a, "read-only", "read_only"); }
CallOr RepoShare(const Arguments& a) { return ShowOrSetSwitch(a, "sharing", "sharing"); }
CallOr RepoFork(const Arguments& a) {
  Call call = Of("POST", Repository(a, "fork"), a);
  Json body = {{"path", a.Operand(1)}};
  if (a.options.count("ref-format") > 0) body["ref_format"] = a.Option("ref-format");
  const bool is_plain = a.options.contains("plain");
  if (is_plain && a.options.contains("network")) return absl::InvalidArgumentError("give either --plain or --network");
  // The field is always sent, because a server of 0.8.0 makes a plain fork without it.
  body["network"] = !is_plain;
  call.body = JsonText(body);
  return call;
}
CallOr RepoQuota(const Arguments& a) {
  if (a.operands.size() < 2) return Of("GET", Repository(a, "quota"), a);
  if (absl::EqualsIgnoreCase(a.Operand(1), "none")) return Of("DELETE", Repository(a, "quota"), a);
  const absl::StatusOr<int64_t> bytes = storage::ParseByteSize(a.Operand(1));
  if (!bytes.ok()) {
    return absl::InvalidArgumentError(absl::StrCat("invalid quota: ", bytes.status().message(), "; none removes a quota"));
  }
  Call call = Of("PUT", Repository(a, "quota"), a);
  call.body = JsonText({{"quota_bytes", *bytes}});
  return call;
}
CallOr RepoMigrate(const Arguments& a) {
  if (a.options.count("ref-format") == 0) {
    return absl::InvalidArgumentError("repo migrate needs --ref-format files or --ref-format reftable");
  }
  Call call = Of("POST", Repository(a, "migrate"), a);
  call.body = JsonText({{"ref_format", a.Option("ref-format")}});
  return call;
}
std::string MigrateHeading(const Json& body) {
  return body.value("changed", true) ? "" : "the repository already has this ref format; nothing changed\n";
}

// Address of a ref of a repository.
CallOr RefCall(const std::string& method, const Arguments& a) {
  if (!absl::StartsWith(a.Operand(1), "refs/")) {
    return absl::InvalidArgumentError(
        "invalid ref name: expected a full name such as refs/heads/main");
  }
  return Of(method, Repository(a, a.Operand(1)), a);
}
// "value" and, from --old, "expected".
std::string ValueBody(const std::string& value, const Arguments& a) {
  Json body = {{"value", value}};
  if (a.options.count("old") > 0) body["expected"] = a.Option("old");
  return JsonText(body);
}
CallOr RefsGet(const Arguments& a) { return RefCall("GET", a); }
CallOr RefsSet(const Arguments& a) {
  REPOTXN_ASSIGN_OR_RETURN(Call call, RefCall("PUT", a));
  call.body = ValueBody(a.Operand(2), a);
  return call;
}
CallOr RefsDelete(const Arguments& a) {
  REPOTXN_ASSIGN_OR_RETURN(Call call, RefCall("DELETE", a));
  if (a.options.count("old") > 0) call.query["expected"] = a.Option("old");
  return call;
}
CallOr HeadSet(const Arguments& a) {
  Call call = Of("PUT", Repository(a, "head"), a);
  const std::string& value = a.operands[1];
  call.body = ValueBody(absl::StartsWith(value, "refs/") ? "ref: " + value : value, a);
  return call;
}

CallOr FilePut(const Arguments& a) {
  if ((a.operands.size() > 2) == (a.options.count(std::string(kContentOf)) > 0)) {
    return absl::InvalidArgumentError("file put needs exactly one of CONTENT and --content-of LOCAL-FILE");
  }
  Call call = Of("PUT", Repository(a, absl::StrCat("files/", a.Operand(1))), a);
  Json body = BytesField("content", a.Operand(2));
  if (a.options.count("mode") > 0) body["mode"] = a.Option("mode");
  call.body = JsonText(body);
  return call;
}

CallOr GroupList(const Arguments& a) {
  return Of("GET", a.operands.empty() ? "groups" : "groups/" + a.Operand(0), a);
}

// Keys of the store, of --partition N, or of --repository PATH.
CallOr KeyCall(const std::string& method, const Arguments& a) {
  const bool of_partition = a.options.count("partition") > 0;
  const bool of_repository = a.options.count("repository") > 0;
  if (of_partition && of_repository) {
    return absl::InvalidArgumentError("--partition and --repository are mutually exclusive");
  }
  std::string path = "keys";
  if (of_partition) path = absl::StrCat("partitions/", a.Option("partition"), "/-/keys");
  if (of_repository) path = absl::StrCat("repositories/", a.Option("repository"), "/-/keys");
  Call call = Of(method, path, a);
  if (!a.operands.empty()) call.query["key"] = a.Operand(0);
  return call;
}
CallOr KeyGet(const Arguments& a) { return KeyCall("GET", a); }
CallOr KeyPut(const Arguments& a) {
  REPOTXN_ASSIGN_OR_RETURN(Call call, KeyCall("PUT", a));
  call.body = JsonText(BytesField("value", a.Operand(1)));
  return call;
}
CallOr KeyDelete(const Arguments& a) { return KeyCall("DELETE", a); }
CallOr KeyList(const Arguments& a) {
  REPOTXN_ASSIGN_OR_RETURN(Call call, KeyCall("GET", a));
  for (const char* const name : {"first", "end", "limit"}) {
    if (a.options.count(name) > 0) call.query[name] = a.Option(name);
  }
  return call;
}

// Says why a text that has the form of a date or a time of day names no moment.
absl::Status CheckCalendarTime(absl::string_view option, absl::string_view text) {
  const auto time = admin::ParseCalendarTime(text, absl::Now(), admin::LocalTimes::kOfProcess);
  if (time.ok()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrCat("invalid value for ", option, ": ", time.status().message()));
}

CallOr OutcomeCall(const Arguments& a) {
  const bool by_request = a.options.count("request") > 0;
  if (by_request == !a.operands.empty()) {
    return absl::InvalidArgumentError("outcome takes a transaction id, or --request and --issued-at");
  }
  if (!by_request) return Of("GET", "transactions/" + a.Operand(0), a);
  Call call = Of("GET", "requests", a);
  REPOTXN_RETURN_IF_ERROR(CheckCalendarTime("--issued-at", a.Option("issued-at")));
  // Only this machine knows the local time zone. The route judges whatever is not a time here.
  const auto point = admin::ParseLocalPointInTime(a.Option("issued-at"));
  const std::string issued_at = point.ok() ? point->ToString() : a.Option("issued-at");
  call.query = {{"id", a.Option("request")}, {"issued_at", issued_at}};
  return call;
}

// "now", an age such as 36h, 90m or 14d, or a time in the past; in seconds.
absl::StatusOr<int64_t> ReadGrace(const std::string& text) {
  if (absl::EqualsIgnoreCase(text, "now")) return 0;
  const absl::StatusOr<absl::Duration> grace =
      storage::ParseTimeSpan(text, absl::Hours(24) * kGraceDaysMax, storage::BareNumber::kRefused);
  if (grace.ok()) return absl::ToInt64Seconds(absl::Ceil(*grace, absl::Seconds(1)));
  REPOTXN_RETURN_IF_ERROR(CheckCalendarTime("--expire", text));
  if (const auto time = admin::ParseLocalPointInTime(text).value_or(admin::PointInTime()).time) {
    const absl::Duration age = absl::Now() - *time;
    if (age >= absl::ZeroDuration() && age <= absl::Hours(24) * kGraceDaysMax) {
      return absl::ToInt64Seconds(absl::Ceil(age, absl::Seconds(1)));
    }
  }
  return absl::InvalidArgumentError(
      absl::StrCat("invalid value for --expire: ", grace.status().message(), ", a past time, or now"));
}
// Housekeeping of one repository, or of all.
Call HousekeepingCall(const std::string& method, const Arguments& a) {
  return Of(method, a.operands.empty() ? "housekeeping" : Repository(a, "housekeeping"), a);
}
CallOr HousekeepingPlan(const Arguments& a) {
  Call call = HousekeepingCall("GET", a);
  if (a.operands.empty()) call.query["look"] = "true";
  return call;
}
CallOr HousekeepingStatus(const Arguments& a) { return HousekeepingCall("GET", a); }
std::string PauseHeading(const Json& body) {
  const bool is_paused = body.value("status", body).value("paused", false);
  return is_paused ? "housekeeping is paused; `housekeeping resume` restarts it\n" : "";
}
CallOr HousekeepingRun(const Arguments& a) {
  Json body = Json::object();
  if (a.operands.empty()) body["run"] = true;
  if (a.options.count("all") > 0) body["all"] = true;
  if (a.options.count("aggressive") > 0) body["aggressive"] = true;
  if (a.options.count("task") > 0) {
    if (body.contains("aggressive")) return absl::InvalidArgumentError("--aggressive and --task are mutually exclusive");
    if (body.contains("all")) {
      return absl::InvalidArgumentError("--all and --task are mutually exclusive");
    }
    const std::vector<std::string> tasks = absl::StrSplit(a.Option("task"), ',');
    for (const std::string& task : tasks) REPOTXN_RETURN_IF_ERROR(txn::ParseHousekeepingTask(task).status());
    body["tasks"] = tasks;
  }
  if (a.options.count("expire") > 0) {
    REPOTXN_ASSIGN_OR_RETURN(body["grace_seconds"], ReadGrace(a.Option("expire")));
  }
  Call call = HousekeepingCall("POST", a);
  call.body = JsonText(body);
  return call;
}
CallOr PauseCall(const Arguments& a, bool is_paused) {
  Call call = Of("POST", "housekeeping", a);
  call.body = JsonText({{"paused", is_paused}});
  return call;
}
CallOr HousekeepingPause(const Arguments& a) { return PauseCall(a, true); }
CallOr HousekeepingResume(const Arguments& a) { return PauseCall(a, false); }

// Nodes that are gone for good.
Json WithoutNodes(const Arguments& a) {
  Json body = Json::object();
  if (a.options.count("without") > 0) body["without"] = std::vector<std::string>(absl::StrSplit(a.Option("without"), ','));
  return body;
}
CallOr ClusterRestore(const Arguments& a) {
  Call call = Of("POST", "cluster/restore", a);
  call.body = JsonText(WithoutNodes(a));
  return call;
}
CallOr ClusterAcceptLoss(const Arguments& a) {
  Call call = Of("POST", "cluster/accept-loss", a);
  Json body = WithoutNodes(a);
  if (a.options.count("confirm") > 0) body["confirm"] = a.Option("confirm");
  call.body = JsonText(body);
  return call;
}
CallOr ClusterRepair(const Arguments& a) {
  Call call = Of("POST", "cluster/repair", a);
  Json body = {{"node", a.Operand(0)}};
  if (a.options.count("from") > 0) body["from"] = a.Option("from");
  if (a.options.count("accept-loss") > 0) body["accept_loss"] = true;
  call.body = JsonText(body);
  return call;
}
CallOr ClusterReplace(const Arguments& a) {
  Call call = Of("POST", "cluster/replace", a);
  call.body = JsonText({{"by", a.operands.back()}, {"node", a.Operand(0)}});
  return call;
}

// What was typed for the source of a VerbCall::Parameter; null if it was not given.
const std::string* FindSource(absl::string_view source, const Arguments& a) {
  if (absl::ConsumePrefix(&source, "--")) {
    const auto found = a.options.find(std::string(source));
    return found == a.options.end() ? nullptr : &found->second;
  }
  REPOTXN_DCHECK(source.size() == 2 && source[0] == '$' && source[1] >= '1' && source[1] <= '9');
  const auto index = static_cast<size_t>(source[1] - '1');
  return index < a.operands.size() ? &a.operands[index] : nullptr;
}

bool IsPath(const std::string& operand) { return absl::EndsWith(operand, "PATH"); }

// A repository path as it stands in a URL.
absl::StatusOr<std::string> ReadPath(const std::string& text) {
  const auto path = txn::RepositoryPath::ParseUrl(text);
  if (path.ok()) return path->text();
  return absl::InvalidArgumentError(
      absl::StrCat("invalid repository path: ", text, ": ", path.status().message()));
}

absl::Status CheckOption(const std::string& name, std::string& value) {
  int number = 0;
  if (name == "object-format" && !ParseObjectFormat(value).ok()) {
    return absl::InvalidArgumentError("invalid value for --object-format: expected sha1 or sha256");
  }
  if (name == "ref-format" && !ParseRefFormat(absl::AsciiStrToLower(value)).ok()) {
    return absl::InvalidArgumentError("invalid value for --ref-format: expected files or reftable");
  }
  if (name == "limit" && (!absl::SimpleAtoi(value, &number) || number < 1)) {
    return absl::InvalidArgumentError("invalid value for --limit: expected a positive number");
  }
  if (name == "repository") {
    REPOTXN_ASSIGN_OR_RETURN(value, ReadPath(value));
  }
  return absl::OkStatus();
}

}  // namespace

Json BytesField(const std::string& name, const std::string& bytes) {
  Json field;
  admin::SetBytes(field, name, bytes);
  if (field.contains(name + "_hex")) field.erase(name);
  return field;
}

std::string AdminArguments::Operand(size_t index) const {
  return index < operands.size() ? operands[index] : "";
}
std::string AdminArguments::Option(const std::string& name) const {
  const auto found = options.find(name);
  return found == options.end() ? "" : found->second;
}

absl::StatusOr<Call> VerbCall::operator()(const AdminArguments& arguments) const {
  if (function_ != nullptr) return function_(arguments);
  // Substitute() counts from $0.
  Call call = Of(method_, absl::Substitute(path_, "", arguments.Operand(0), arguments.Operand(1)), arguments);
  for (const auto& [name, source] : query_) {
    if (const std::string* value = FindSource(source, arguments)) call.query[name] = *value;
  }
  Json body = Json::object();
  for (const auto& [name, source] : body_) {
    if (const std::string* value = FindSource(source, arguments)) body[name] = *value;
  }
  if (!body_.empty()) call.body = JsonText(body);
  return call;
}

VerbGroup BasicVerbs() {
  constexpr VerbTarget kServer = VerbTarget::kServer;
  const std::string id = "request-id";
  const std::vector<VerbCall::Parameter> paging = {{"prefix", "--prefix"}, {"after", "--after"}, {"limit", "--limit"}};
  std::vector<AdminVerb> verbs = {
      {{{"repo", "create"}, "create a repository and its parent groups",
        {"PATH"}, 1, {"object-format", "ref-format", "head", id}},
       {"POST", "repositories", {},
        {{"path", "$1"}, {"format", "--object-format"}, {"head", "--head"}, {"ref_format", "--ref-format"}}}},
      {{{"repo", "list"}, "list repositories: id, object format, path", {}, 0, {"prefix", "after", "limit"}},
       {"GET", "repositories", paging}, {.list = "repositories", .columns = {"id", "format", "path"}, .page = "after"}},
      {{{"repo", "show"}, "show a repository: id, formats, size, HEAD, links, refs", {"PATH"}, 1, {}},
       {"GET", "repositories/$1"}, {.columns = {"id", "path"}}},
      {{{"repo", "delete"}, "delete a repository and free its path; prints the id for undelete", {"PATH"}, 1, {id}},
       {"DELETE", "repositories/$1"}},
      {{{"repo", "undelete"}, "restore a deleted repository; `repo deleted` lists the ids", {"ID", "PATH"}, 2, {id}},
       {"POST", "undelete", {}, {{"id", "$1"}, {"path", "$2"}}}},
      {{{"repo", "deleted"}, "list the deleted repositories that can still be restored", {}, 0, {}},
       {"GET", "deleted"}, {.list = "repositories", .columns = {"id", "path"}}},
      {{{"repo", "purge"},
        "permanently remove a deleted repository, given by id or former path, and free its space", {"ID"}, 1, {id}},
       {"POST", "purge", {}, {{"repository", "$1"}}}},
      {{{"repo", "move"}, "rename a repository", {"PATH", "NEW-PATH"}, 2, {id}},
       {"POST", "repositories/$1/-/move", {}, {{"to", "$2"}}}},
      {{{"repo", "read-only"}, "show or set whether a repository refuses all changes", {"PATH", "on|off"}, 1, {id}},
       RepoReadOnly},
      {{{"repo", "quota"}, "show or set the size that pushes may fill a repository to, such as 2G", {"PATH", "SIZE|none"}, 1, {id}},
       RepoQuota},
      {{{"repo", "fork"}, "create NEW-PATH with the refs of PATH, borrowing its objects",
        {"PATH", "NEW-PATH"}, 2, {"network", "plain", "ref-format", id}},
       RepoFork},
      {{{"repo", "network"}, "turn the tree of forks that PATH is in into a fork network", {"PATH"}, 1, {id}},
       {"POST", "repositories/$1/-/network"}},
      {{{"repo", "share"}, "show or set whether a repository gives its objects to its fork network", {"PATH", "on|off"}, 1, {id}},
       RepoShare},
      {{{"repo", "migrate"}, "convert a repository's refs to --ref-format; pushes and fetches continue",
        {"PATH"}, 1, {"ref-format", id}},
       RepoMigrate, {.heading = MigrateHeading}},
      {{{"repo", "pool"}, "create a pool with all objects of PATH, and link PATH to it", {"PATH", "POOL-PATH"}, 2, {id}},
       {"POST", "repositories/$1/-/pool", {}, {{"path", "$2"}}}},
      {{{"repo", "link"}, "borrow the objects of a pool", {"PATH", "POOL-PATH"}, 2, {id}},
       {"POST", "repositories/$1/-/alternates", {}, {{"pool", "$2"}}}},
      {{{"repo", "unlink"}, "copy the borrowed objects and stop borrowing from the pool", {"PATH", "POOL-PATH"}, 2, {id}},
       {"DELETE", "repositories/$1/-/alternates", {{"pool", "$2"}}}},
      {{{"refs", "list"}, "list refs: value, name", {"PATH"}, 1, {"prefix", "after", "limit"}},
       {"GET", "repositories/$1/-/refs", paging}, {.list = "refs", .columns = {"value", "name"}, .page = "after"}},
      {{{"refs", "get"}, "show a ref", {"PATH", "NAME"}, 2, {}}, RefsGet},
      {{{"refs", "set"}, "set a ref; VALUE is an object id, 'ref: NAME', or 'absent'",
        {"PATH", "NAME", "VALUE"}, 3, {"old", id}}, RefsSet},
      {{{"refs", "delete"}, "delete a ref", {"PATH", "NAME"}, 2, {"old", id}}, RefsDelete},
      {{{"head", "get"}, "show HEAD", {"PATH"}, 1, {}}, {"GET", "repositories/$1/-/head"}},
      {{{"head", "set"}, "point HEAD at a ref or an object id", {"PATH", "TARGET"}, 2, {"old", id}}, HeadSet},
      {{{"file", "list"}, "list files other than refs and objects, such as config and hooks", {"PATH", "DIRECTORY"}, 1, {}},
       {"GET", "repositories/$1/-/files", {{"below", "$2"}}}, {.list = "entries", .columns = {"name"}}},
      {{{"file", "get"}, "print a file's exact content", {"PATH", "FILE"}, 2, {}},
       {"GET", "repositories/$1/-/files/$2"}, {.shown = "content"}},
      {{{"file", "put"}, "write a file from CONTENT or --content-of",
        {"PATH", "FILE", "CONTENT"}, 2, {std::string(kContentOf), "mode", id}}, FilePut},
      {{{"file", "delete"}, "delete a file", {"PATH", "FILE"}, 2, {id}}, {"DELETE", "repositories/$1/-/files/$2"}},
      {{{"group", "list"}, "list the groups and repositories in a group", {"GROUP"}, 0, {}},
       GroupList, {.list = "entries", .columns = {"kind", "name"}}},
      {{{"group", "remove"}, "remove an empty group", {"GROUP"}, 1, {id}}, {"DELETE", "groups/$1"}},
      {{{"key", "get"}, "show a key of the store, a partition or a repository",
        {"KEY"}, 1, {"partition", "repository"}}, KeyGet},
      {{{"key", "put"}, "set a key", {"KEY", "VALUE"}, 2, {"partition", "repository", id}}, KeyPut},
      {{{"key", "delete"}, "delete a key", {"KEY"}, 1, {"partition", "repository", id}}, KeyDelete},
      {{{"key", "list"}, "list keys and their values", {}, 0, {"partition", "repository", "first", "end", "limit"}},
       KeyList, {.list = "keys", .columns = {"key", "value"}, .page = "first"}},
      {{{"housekeeping", "plan"}, "show the tasks that one or all repositories need, and why", {"PATH"}, 0, {}},
       HousekeepingPlan, {.list = "plan", .columns = {"path", "task", "reason"}}},
      {{{"housekeeping", "run"}, "run the needed tasks, all tasks, or the named ones", {"PATH"}, 0, {"all", "aggressive", "task", "expire"}},
       HousekeepingRun, {.list = "tasks", .columns = {"path", "task", "outcome", "message"}}},
      {{{"housekeeping", "status"}, "show pending and running tasks and the last result of each", {"PATH"}, 0, {}},
       HousekeepingStatus,
       {.list = "/status/tasks",
        .columns = {"path", "task", "outcome", "started_at", "needed_since", "reason", "message"},
        .heading = PauseHeading}},
      {{{"housekeeping", "pause"}, "pause background tasks until resume",
        {}, 0, {}}, HousekeepingPause},
      {{{"housekeeping", "resume"}, "resume background tasks", {}, 0, {}}, HousekeepingResume},
      {{{"scrub", "run"}, "verify checksums now, and repair indexes; a cluster node also repairs from its peers", {"PATH"}, 0, {}},
       {"POST", "scrub", {{"repository", "$1"}}}, {.shown = "summary"}},
      {{{"scrub", "status"}, "show known damage and the time of the last verification", {"PATH"}, 0, {}},
       {"GET", "scrub", {{"repository", "$1"}}}, {.shown = "summary"}},
      {{{"cluster", "status"}, "show current risks and the state of each node and of the log", {}, 0, {}},
       {"GET", "cluster/status"},
       {.columns = {"name", "answers", "owner", "epoch", "committed_lsn", "missing_entries", "format_level"}}, kServer},
      {{{"cluster", "members"}, "list the nodes, their liveness and progress, and the log owner", {}, 0, {}},
       {"GET", "cluster"}, {.list = "members", .columns = {"name", "role", "alive", "committed_lsn", "lag", "url"}}, kServer},
      {{{"cluster", "transfer"}, "transfer log ownership to NODE without failing pushes", {"NODE"}, 1, {}},
       {"POST", "cluster/transfer", {}, {{"to", "$1"}}}, {}, kServer},
      {{{"cluster", "add"}, "add a running node as a member once it has caught up", {"NODE"}, 1, {"peer", "url"}},
       {"POST", "cluster/add", {}, {{"peer", "--peer"}, {"url", "--url"}, {"node", "$1"}}}, {}, kServer},
      {{{"cluster", "remove"}, "remove a member; it can then be stopped", {"NODE"}, 1, {}},
       {"POST", "cluster/remove", {}, {{"node", "$1"}}}, {}, kServer},
      {{{"cluster", "replace"}, "remove NODE and add NEW-NODE in one step; omit NEW-NODE if NODE has a new disk",
        {"NODE", "NEW-NODE"}, 1, {}},
       ClusterReplace, {}, kServer},
      {{{"cluster", "drain"}, "forbid log ownership; reports whether NODE can be stopped", {"NODE"}, 1, {}},
       {"POST", "cluster/drain", {}, {{"node", "$1"}}}, {}, kServer},
      {{{"cluster", "undrain"}, "allow log ownership again", {"NODE"}, 1, {}},
       {"POST", "cluster/undrain", {}, {{"node", "$1"}}}, {}, kServer},
      {{{"cluster", "restore"}, "update etcd from the nodes after it was restored from a backup", {}, 0, {"without"}},
       ClusterRestore, {}, kServer},
      {{{"cluster", "accept-loss"}, "continue without permanently lost nodes and the data only they had",
        {}, 0, {"without", "confirm"}},
       ClusterAcceptLoss, {.shown = "summary"}, kServer},
      {{{"cluster", "verify"}, "compare all nodes; reports the first file that differs, and where", {}, 0, {}},
       {"POST", "cluster/verify"}, {.shown = "summary"}, kServer},
      {{{"cluster", "repair"}, "rebuild NODE from another node's store, copying only what differs", {"NODE"}, 1, {"from", "accept-loss"}},
       ClusterRepair, {}, kServer},
      {{{"outcome"},
        "show the outcome of a transaction or request; an id reported as not committed can no longer commit",
        {"ID"}, 0, {"request", "issued-at"}}, OutcomeCall},
  };
  return {.verbs = std::move(verbs), .options = {}};
}

const AdminVerb* FindAdminVerb(const std::vector<std::string>& words) {
  for (const AdminVerb& verb : AdminVerbs()) {
    if (verb.Starts(words)) return &verb;
  }
  return nullptr;
}

absl::StatusOr<AdminArguments> ReadAdminArguments(
    const AdminVerb& verb, const std::vector<std::string>& words,
    const std::map<std::string, std::string>& options) {
  AdminArguments arguments;
  arguments.operands.assign(words.begin() + static_cast<std::ptrdiff_t>(verb.words.size()),
                            words.end());
  REPOTXN_RETURN_IF_ERROR(verb.Check(arguments.operands, options));
  for (size_t i = 0; i < std::min(arguments.operands.size(), verb.operands.size()); ++i) {
    if (!IsPath(verb.operands[i])) continue;
    REPOTXN_ASSIGN_OR_RETURN(arguments.operands[i], ReadPath(arguments.operands[i]));
  }
  arguments.options = options;
  for (auto& [option, value] : arguments.options) {
    REPOTXN_RETURN_IF_ERROR(CheckOption(option, value));
  }
  return arguments;
}

}  // namespace repotxn::cli
