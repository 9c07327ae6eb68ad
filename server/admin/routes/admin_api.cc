#include "server/admin/routes/admin_api.h"

#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/admin/base/error_json.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/base/redaction.h"
#include "server/admin/routes/backup_calls.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::admin {
namespace {

constexpr int kLimitDefault = 100;
constexpr int kLimitMax = 1000;
constexpr absl::string_view kOwnerEnd = "/-/";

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
  if (collection == "backups" || collection == "bucket") return {std::string(path), "", ""};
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
  if (!rule.traits.takes_body && !call.body.empty()) {
    return absl::InvalidArgumentError("unexpected request body");
  }
  for (const auto& [name, value] : call.query) {
    const auto is_it = [&given = name](const char* known) { return given == known; };
    if (!absl::c_any_of(rule.traits.query, is_it)) return FieldError("unknown parameter", name);
  }
  return absl::OkStatus();
}

// A transaction finds a repository by this same path, and conflicts with a concurrent move.
absl::Status CheckPrefixRule(const RouteMatch& match, const PathPrefix& prefix) {
  switch (match.rule->prefix_rule) {
    case PrefixRule::kOwner: return prefix.Check(match.owner);
    case PrefixRule::kItem: return prefix.Check(match.item);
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

// The state of a node, and a fault of the server, may concern any ref or object.
void LimitReplyToShownRefs(const RouteTraits& traits, Reply& reply) {
  if (traits.is_local || traits.prefers_owner) {
    RemoveRefsAndIds(reply.body);
  } else if (reply.status >= 500 && reply.body.contains("error")) {
    RemoveRefsAndIds(reply.body["error"]);
  }
}

// Store::Run() confirms what a transaction decides. This covers what a write's handler decides outside one.
Reply HandleOnCurrentState(txn::Store& store, const RouteRule& rule, const Call& call, absl::FunctionRef<Reply()> handle) {
  if (store.replica() == nullptr || absl::string_view(rule.method) == "GET" || rule.traits.is_local) return handle();
  if (IsDryRunRead(rule, call.body)) {
    const bool is_current = txn::TryToCatchUpWithCluster(store, call.deadline, call.cancellation);
    Reply reply = handle();
    if (!is_current && reply.ok()) reply.body["warnings"].push_back(txn::kMayLackCommits);
    return reply;
  }
  const auto unconfirmed = [&call](const absl::Status& why) {
    Reply reply = ErrorReply(why);
    // Another owner may have committed an earlier call with this id.
    if (!call.request_id.empty()) reply.body["outcome"] = "unknown";
    return reply;
  };
  // These work in several steps, and so cannot be run again.
  if (rule.traits.kind != CallKind::kShort || rule.traits.on_repeat) {
    const absl::Status current = txn::CatchUpWithCluster(store, call.deadline, call.cancellation);
    return current.ok() ? handle() : unconfirmed(current);
  }
  txn::RefusalCheck check(store, call.deadline, call.cancellation);
  const wal::Lsn seen = store.committed_lsn();
  Reply reply = handle();
  if (reply.status <= 400 || reply.status >= 500 || reply.body.contains("outcome")) return reply;
  const absl::StatusOr<bool> is_current = check.IsCurrent(seen);
  if (!is_current.ok()) return unconfirmed(is_current.status());
  return *is_current ? reply : handle();
}

}  // namespace

bool IsDryRunRead(const RouteRule& rule, absl::string_view body) {
  if (!rule.traits.dry_run_is_read) return false;
  absl::StatusOr<JsonFields> fields = JsonFields::Parse(body);
  return fields.ok() && fields->BoolOr("dry_run", false).value_or(false);
}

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
  if (matched.joint != nullptr) {
    // A repository that the batch itself creates has another id in each attempt.
    REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo info, transaction.Describe(id));
    if (info.version == wal::Lsn::Zero()) return id;
  }
  if (matched.opened.try_emplace(path.text(), id).first->second == id) return id;
  return absl::FailedPreconditionError(absl::StrCat("repository ", path.text(), " was replaced during the request"));
}

const std::vector<RouteRule>& AdminRoutes() {
  static const auto* const rules = [] {
    auto* const all = new std::vector<RouteRule>;
    for (const auto rows : {RepositoryRoutes, RefFormatRoutes, LinkRoutes, TransferRoutes, GroupRoutes, RefRoutes,
                            RefHistoryRoutes, FileRoutes, KeyRoutes, HousekeepingRoutes, ExpungeRoutes, ScrubRoutes,
                            NodeRoutes, ActivityRoutes, BackupRoutes, OutcomeRoutes, QuotaRoutes, ContentRoutes, BranchRoutes,
                            MergeRoutes, BatchRoutes, BucketRoutes, OpenApiRoutes}) {
      for (RouteRule& rule : rows()) all->push_back(std::move(rule));
    }
    return all;
  }();
  return *rules;
}

RouteMatch MatchRoute(absl::string_view method, absl::string_view path) {
  Parts parts = PartsOf(path);
  RouteMatch match = {.owner = std::move(parts.owner), .item = std::move(parts.item)};
  for (const RouteRule& rule : AdminRoutes()) {
    if (parts.resource != rule.resource) continue;
    match.is_known_path = true;
    if ((method == "HEAD" ? "GET" : method) == rule.method) match.rule = &rule;
  }
  return match;
}

absl::Status CheckCall(const RouteMatch& match, const Call& call) {
  REPOTXN_RETURN_IF_ERROR(CheckPrefixRule(match, call.prefix));
  return CheckShape(*match.rule, call);
}

Reply AdminApi::Handle(const Call& call) const { return Handle(MatchRoute(call.method, call.path), call, BackupHost()); }

Reply AdminApi::Handle(const RouteMatch& match, const Call& call, const BackupHost& backup_host) const {
  const RouteRule* const rule = match.rule;
  if (rule == nullptr) {
    Reply reply = ErrorReply(absl::NotFoundError(
        match.is_known_path ? "method not allowed for this endpoint" : "no such endpoint"));
    if (match.is_known_path) reply.status = 405;
    return reply;
  }
  if (const absl::Status checked = CheckCall(match, call); !checked.ok()) return ErrorReply(checked);
  const auto handle = [&] {
    absl::StatusOr<Reply> result = rule->handler({*store_, call, match.owner, match.item, {}, &backup_host, git_});
    return result.ok() ? *std::move(result) : ErrorReply(result.status());
  };
  const auto run = [&] { return HandleOnCurrentState(*store_, *rule, call, handle); };
  Reply reply = rule->traits.on_repeat ? RunWithRequestId(*store_, call, *rule->traits.on_repeat, run) : run();
  if (!call.prefix.is_whole_store()) LimitReplyToPrefix(reply.body);
  if (call.right < Right::kAdmin) LimitReplyToShownRefs(rule->traits, reply);
  if (call.is_by_operator()) return ForOperator(std::move(reply));
  return reply;
}

}  // namespace repotxn::admin
