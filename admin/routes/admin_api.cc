#include "admin/routes/admin_api.h"

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "admin/base/error_json.h"
#include "admin/base/json_fields.h"
#include "admin/routes/activity_calls.h"
#include "admin/routes/backup_calls.h"
#include "admin/routes/commit_reply.h"
#include "admin/routes/node_calls.h"
#include "admin/routes/routes.h"
#include "admin/routes/transfer_calls.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

constexpr int kLimitDefault = 100;
constexpr int kLimitMax = 1000;
constexpr absl::string_view kOwnerEnd = "/-/";

// How a route is limited to the caller's path prefix.
enum class PrefixRule : uint8_t {
  kStore,    // It is refused.
  kOwner,    // The repository before "/-/" must be covered.
  kItem,     // The repository after the resource must be covered.
  kHandler,  // The handler checks or filters every path.
};

struct RouteRule {
  const char* method;
  // What the path names: the resource, and "/*" when an item stands behind it.
  const char* resource;
  Route route;  // Null for a route of a cluster node.
  Right needs;
  // In every case the handler checks the paths in the body and the query.
  PrefixRule prefix_rule;
  bool takes_body = false;
  std::vector<const char*> query = {};
  // Set for a write that does not go through Commit().
  std::optional<OnRepeat> on_repeat = std::nullopt;
  // It concerns the disk of the node that is asked, whatever right it needs.
  bool is_local = false;
  CallKind kind = CallKind::kShort;
};

// Wraps a row of the table, as in As(kLong, {"POST", ...}).
RouteRule As(CallKind kind, RouteRule rule) {
  rule.kind = kind;
  return rule;
}

template <BackupRoute kRoute>
absl::StatusOr<Reply> WithBackupHost(const Matched& matched) {
  return kRoute(&matched.store, *matched.backup_host, matched.call);
}

// A write through this interface runs no hook and ignores the repository's push settings, so every
// one needs the right admin.
const std::vector<RouteRule>& Rules() {
  using enum CallKind;
  using enum Right;
  using enum PrefixRule;
  static const std::vector<RouteRule>* const rules = new std::vector<RouteRule>{
      {"GET", "repositories", ListRepositories, kRead, kHandler, false, {"prefix", "after", "limit", "ref_formats"}},
      {"POST", "repositories", CreateRepository, kAdmin, kHandler, true},
      {"GET", "repositories/*", ShowRepository, kRead, kItem},
      {"DELETE", "repositories/*", DeleteRepository, kAdmin, kItem},
      {"GET", "deleted", ListDeletedRepositories, kRead, kHandler},
      {"POST", "purge", PurgeRepository, kAdmin, kHandler, true, {}, OnRepeat::kReplay},
      {"POST", "undelete", UndeleteRepository, kAdmin, kHandler, true},
      {"POST", "repositories/-/move", MoveRepository, kAdmin, kOwner, true},
      {"POST", "repositories/-/migrate", MigrateRepository, kAdmin, kOwner, true},
      {"GET", "repositories/-/read-only", GetReadOnly, kRead, kOwner},
      {"PUT", "repositories/-/read-only", PutReadOnly, kAdmin, kOwner, true},
      {"POST", "repositories/-/fork", ForkRepository, kAdmin, kOwner, true},
      {"POST", "repositories/-/pool", CreatePool, kAdmin, kOwner, true},
      {"POST", "repositories/-/alternates", LinkAlternate, kAdmin, kOwner, true},
      {"DELETE", "repositories/-/alternates", UnlinkAlternate, kAdmin, kOwner, false, {"pool"}},
      As(kUpload, {"POST", "repositories/-/import", ImportRepository, kAdmin, kOwner, false, {"mode", "lenders", "ref_format"}}),
      As(kDownload, {"GET", "repositories/-/export", ExportRepository, kAdmin, kOwner}),
      {"GET", "groups", ListGroup, kRead, kHandler},
      {"GET", "groups/*", ListGroup, kRead, kHandler},
      {"DELETE", "groups/*", RemoveGroup, kAdmin, kHandler},
      {"GET", "repositories/-/head", GetHead, kRead, kOwner},
      {"PUT", "repositories/-/head", SetHead, kAdmin, kOwner, true},
      {"GET", "repositories/-/refs", ListRefs, kRead, kOwner, false, {"prefix", "after", "limit"}},
      {"POST", "repositories/-/refs", UpdateRefs, kAdmin, kOwner, true},
      {"GET", "repositories/-/refs/*", GetRef, kRead, kOwner},
      {"PUT", "repositories/-/refs/*", PutRef, kAdmin, kOwner, true},
      {"DELETE", "repositories/-/refs/*", DeleteRef, kAdmin, kOwner, false, {"expected"}},
      {"GET", "repositories/-/ref-log", ListRefLog, kRead, kOwner, false, {"ref", "after", "limit"}},
      {"POST", "repositories/-/restore-refs", RestoreRefs, kAdmin, kOwner, true},
      {"GET", "repositories/-/files", ListFiles, kRead, kOwner, false, {"below"}},
      {"GET", "repositories/-/files/*", GetFile, kRead, kOwner},
      {"PUT", "repositories/-/files/*", PutFile, kAdmin, kOwner, true},
      {"DELETE", "repositories/-/files/*", DeleteFile, kAdmin, kOwner},
      {"GET", "keys", StoreKeys, kRead, kStore, false, {"key", "first", "end", "limit"}},
      {"PUT", "keys", StoreKeys, kAdmin, kStore, true, {"key"}},
      {"DELETE", "keys", StoreKeys, kAdmin, kStore, false, {"key"}},
      {"GET", "partitions/-/keys", PartitionKeys, kRead, kStore, false, {"key", "first", "end", "limit"}},
      {"PUT", "partitions/-/keys", PartitionKeys, kAdmin, kStore, true, {"key"}},
      {"DELETE", "partitions/-/keys", PartitionKeys, kAdmin, kStore, false, {"key"}},
      {"GET", "repositories/-/keys", RepositoryKeys, kRead, kOwner, false, {"key", "first", "end", "limit"}},
      {"PUT", "repositories/-/keys", RepositoryKeys, kAdmin, kOwner, true, {"key"}},
      {"DELETE", "repositories/-/keys", RepositoryKeys, kAdmin, kOwner, false, {"key"}},
      {"GET", "repositories/-/housekeeping", ShowHousekeeping, kRead, kOwner},
      As(kLong, {"POST", "repositories/-/housekeeping", RunHousekeeping, kAdmin, kOwner, true, {}, OnRepeat::kRunAgain}),
      {"GET", "housekeeping", ShowAllHousekeeping, kRead, kHandler, false, {"look"}},
      As(kLong, {"POST", "housekeeping", ControlHousekeeping, kAdmin, kHandler, true, {}, OnRepeat::kRunAgain}),
      {"GET", "scrub", ShowScrub, kRead, kHandler, false, {"repository"}},
      As(kLong, {"POST", "scrub", RunScrub, kAdmin, kHandler, false, {"repository"}, OnRepeat::kRunAgain, /*is_local=*/true}),
      As(kLong, {"POST", "verify", VerifyNode, kAdmin, kStore, false, {"repository", "accept_files"}, {}, /*is_local=*/true}),
      {"GET", "consumers", ListLogConsumers, kRead, kStore, false, {}, {}, /*is_local=*/true},
      {"DELETE", "consumers/*", DropLogConsumer, kAdmin, kStore, false, {}, {}, /*is_local=*/true},
      {"GET", "status", ShowStoreStatus, kRead, kStore, false, {}, {}, /*is_local=*/true},
      {"GET", "activity", ShowActivity, kRead, kStore},
      {"GET", "conflicts", ListConflicts, kRead, kStore, false, {"limit"}},
      {"GET", "transactions", ListOpenTransactions, kRead, kStore, false, {"limit"}},
      {"POST", "transactions/-/abort", AbortOpenTransaction, kAdmin, kStore},
      As(kLong, {"GET", "backups", WithBackupHost<ServeBackupList>, kAdmin, kStore, false, {"directory"}, {}, true}),
      As(kLong, {"POST", "backups", WithBackupHost<ServeBackupCreate>, kAdmin, kStore, true, {}, {}, true}),
      As(kLong, {"POST", "backups/verify", WithBackupHost<ServeBackupVerify>, kAdmin, kStore, true, {}, {}, true}),
      As(kLong, {"POST", "backups/prune", WithBackupHost<ServeBackupPrune>, kAdmin, kStore, true, {}, {}, true}),
      As(kLong, {"POST", "backups/restore", WithBackupHost<ServeBackupRestore>, kAdmin, kStore, true, {}, {}, true}),
      As(kUpload, {"POST", "backups/receive", WithBackupHost<ServeBackupReceive>, kAdmin, kStore, false, {"path"}}),
      {"GET", "transactions/*", OutcomeOfTransaction, kPush, kStore},
      {"GET", "requests", OutcomeOfRequest, kAdmin, kHandler, false, {"id", "issued_at"}},
      {"GET", "cluster", nullptr, kRead, kStore},
      {"GET", "cluster/status", nullptr, kRead, kStore},
      {"POST", "cluster/transfer", nullptr, kAdmin, kStore},
      {"POST", "cluster/add", nullptr, kAdmin, kStore},
      {"POST", "cluster/remove", nullptr, kAdmin, kStore},
      {"POST", "cluster/replace", nullptr, kAdmin, kStore},
      {"POST", "cluster/drain", nullptr, kAdmin, kStore},
      {"POST", "cluster/undrain", nullptr, kAdmin, kStore},
      {"POST", "cluster/restore", nullptr, kAdmin, kStore},
      {"POST", "cluster/verify", nullptr, kAdmin, kStore},
      {"POST", "cluster/repair", nullptr, kAdmin, kStore},
      {"POST", "cluster/accept-loss", nullptr, kAdmin, kStore},
  };
  return *rules;
}

// A path in its parts: `resource` is what RouteRule names.
struct Parts {
  std::string resource;
  std::string owner;
  std::string item;
};

// Cuts "name/rest" into both.
std::pair<absl::string_view, absl::string_view> CutAtSlash(absl::string_view path) {
  const size_t slash = path.find('/');
  if (slash == absl::string_view::npos) return {path, absl::string_view()};
  return {path.substr(0, slash), path.substr(slash + 1)};
}

Parts PartsOf(absl::string_view path) {
  Parts parts;
  const auto [collection, rest] = CutAtSlash(path);
  if (collection == "cluster" || collection == "backups") return {std::string(path), "", ""};
  absl::string_view item = rest;
  parts.resource = std::string(collection);
  const size_t end = rest.find(kOwnerEnd);
  if (end != absl::string_view::npos) {
    parts.owner = std::string(rest.substr(0, end));
    const auto [name, behind] = CutAtSlash(rest.substr(end + kOwnerEnd.size()));
    absl::StrAppend(&parts.resource, kOwnerEnd, name);
    item = behind;
  }
  parts.item = std::string(item);
  if (!item.empty()) parts.resource += "/*";
  return parts;
}

absl::Status CheckShape(const RouteRule& rule, const Call& call) {
  if (!rule.takes_body && !call.body.empty()) {
    return absl::InvalidArgumentError("unexpected request body");
  }
  for (const auto& [name, value] : call.query) {
    const auto is_it = [&name = name](const char* known) { return name == known; };
    if (!absl::c_any_of(rule.query, is_it)) return FieldError("unknown parameter", name);
  }
  return absl::OkStatus();
}

const RouteRule* FindRule(absl::string_view method, const std::string& resource, bool* is_known) {
  const absl::string_view wanted = method == "HEAD" ? "GET" : method;
  for (const RouteRule& rule : Rules()) {
    if (resource != rule.resource) continue;
    *is_known = rule.route != nullptr;
    if (wanted == rule.method) return &rule;
  }
  return nullptr;
}

// A transaction finds a repository by this same path, and conflicts with a concurrent move.
absl::Status CheckPrefixRule(const RouteRule& rule, const Parts& parts, const PathPrefix& prefix) {
  switch (rule.prefix_rule) {
    case PrefixRule::kOwner: return prefix.Check(parts.owner);
    case PrefixRule::kItem: return prefix.Check(parts.item);
    case PrefixRule::kHandler: return absl::OkStatus();
    case PrefixRule::kStore: break;
  }
  return prefix.CheckWholeStore();
}

// A conflict may have been with a pool, a borrower or a group outside the caller's prefix.
void RemoveConflictNames(Json& reply) {
  if (reply.contains("error")) {
    reply["error"]["detail"].erase("key");
    reply["error"]["detail"].erase("conflicting_transaction");
  }
  if (!reply.contains("tasks")) return;
  for (Json& task : reply["tasks"]) RemoveConflictNames(task);
}

void LimitReplyToPrefix(Json& reply) {
  RemoveConflictNames(reply);
  if (reply.contains("status")) RemoveConflictNames(reply["status"]);
  // The store does not record which repositories a transaction id belongs to.
  reply.erase("ask");
}

}  // namespace

std::string QueryOr(const Call& call, const std::string& name, const std::string& fallback) {
  const auto found = call.query.find(name);
  return found == call.query.end() ? fallback : found->second;
}

absl::StatusOr<int> LimitOf(const Call& call) {
  const auto found = call.query.find("limit");
  if (found == call.query.end()) return kLimitDefault;
  int limit = 0;
  if (!absl::SimpleAtoi(found->second, &limit) || limit < 1 || limit > kLimitMax) {
    return FieldError("invalid limit: expected a number from 1 to 1000", "limit");
  }
  return limit;
}

absl::StatusOr<txn::RepositoryPath> NewPath(const Matched& matched, const std::string& text) {
  REPOTXN_RETURN_IF_ERROR(matched.call.prefix.Check(text));
  return NewPath(text);
}

absl::StatusOr<txn::RepositoryPath> NewPath(const std::string& text) {
  if (text == "api" || absl::StartsWith(text, "api/")) {
    return absl::InvalidArgumentError("the path is reserved for the API");
  }
  return txn::RepositoryPath::Parse(text);
}

absl::StatusOr<RepositoryId> OpenOwner(const Matched& matched, txn::Transaction& transaction) {
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path,
                           txn::RepositoryPath::Parse(matched.owner));
  return OpenSame(matched, transaction, path);
}

absl::StatusOr<RepositoryId> OpenSame(const Matched& matched, txn::Transaction& transaction,
                                      const txn::RepositoryPath& path) {
  REPOTXN_RETURN_IF_ERROR(matched.call.prefix.Check(path.text()));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, transaction.OpenRepository(path));
  if (matched.opened.try_emplace(path.text(), id).first->second == id) return id;
  return absl::FailedPreconditionError(absl::StrCat("repository ", path.text(), " was replaced during the request"));
}

Reply AdminApi::Handle(const Call& call) const { return Handle(call, BackupHost()); }

Reply AdminApi::Handle(const Call& call, const BackupHost& backup_host) const {
  const Parts parts = PartsOf(call.path);
  bool is_known = false;
  const RouteRule* rule = FindRule(call.method, parts.resource, &is_known);
  if (rule == nullptr || rule->route == nullptr) {
    Reply reply = ErrorReply(absl::NotFoundError(
        is_known ? "method not allowed for this endpoint" : "no such endpoint"));
    if (is_known) reply.status = 405;
    return reply;
  }
  const absl::Status covered = CheckPrefixRule(*rule, parts, call.prefix);
  if (!covered.ok()) return ErrorReply(covered);
  const absl::Status shape = CheckShape(*rule, call);
  if (!shape.ok()) return ErrorReply(shape);
  const auto run = [&] {
    absl::StatusOr<Reply> result = rule->route({*store_, call, parts.owner, parts.item, {}, &backup_host});
    return result.ok() ? *std::move(result) : ErrorReply(result.status());
  };
  Reply reply = rule->on_repeat ? RunWithRequestId(*store_, call, *rule->on_repeat, run) : run();
  if (!call.prefix.is_whole_store()) LimitReplyToPrefix(reply.body);
  return reply;
}

bool AdminApi::NeedsWrite(const Call& call) { return Describe(call.method, call.path).needs > Right::kRead; }

RouteFacts AdminApi::Describe(absl::string_view method, absl::string_view path) {
  const Parts parts = PartsOf(path);
  bool is_known = false;
  const RouteRule* rule = FindRule(method, parts.resource, &is_known);
  RouteFacts facts;
  if (rule == nullptr) {
    // No handler runs; the right only decides between 403 and 404.
    if (method == "GET" || method == "HEAD") facts.needs = Right::kRead;
    return facts;
  }
  facts.needs = rule->needs;
  facts.kind = rule->kind;
  facts.is_local = rule->is_local;
  facts.is_store_wide = rule->prefix_rule == PrefixRule::kStore;
  facts.is_cluster = rule->route == nullptr;
  facts.runs_on_owner = rule->needs > Right::kRead && !rule->is_local && !facts.is_cluster &&
                        rule->kind != CallKind::kDownload;
  facts.prefers_owner = rule->route == ShowHousekeeping || rule->route == ShowAllHousekeeping;
  facts.prefers_owner |= rule->route == ShowActivity || rule->route == ListConflicts || rule->route == ListOpenTransactions;
  if (rule->prefix_rule == PrefixRule::kOwner) facts.repository = parts.owner;
  if (rule->prefix_rule == PrefixRule::kItem) facts.repository = parts.item;
  return facts;
}

std::vector<std::pair<std::string, std::string>> AdminApi::Routes() {
  std::vector<std::pair<std::string, std::string>> routes;
  for (const RouteRule& rule : Rules()) routes.emplace_back(rule.method, rule.resource);
  return routes;
}

}  // namespace repotxn::admin
