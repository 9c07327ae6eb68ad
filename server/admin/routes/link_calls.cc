// Object pools: forks and their networks, links, pools made from a member.
#include "absl/strings/str_cat.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"
#include "txn/fork_network.h"

namespace repotxn::admin {
namespace {

absl::StatusOr<Reply> ForkRepository(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.String("path"));
  txn::ForkOptions options;
  const auto prefixes = fields.OptionalStrings("ref_prefixes");
  REPOTXN_RETURN_IF_ERROR(prefixes.status());
  if (*prefixes) options.ref_prefixes = **prefixes;
  REPOTXN_ASSIGN_OR_RETURN(options.ref_format, ReadRefFormatField(fields));
  REPOTXN_ASSIGN_OR_RETURN(options.network, fields.BoolOr("network", options.network));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, NewPath(matched, text));
  const auto body = [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId source, OpenOwner(matched, transaction));
    // A fork gets the committed refs, so it would silently lack those changes.
    if (matched.joint != nullptr && matched.joint->with_changed_refs.contains(source)) {
      return absl::FailedPreconditionError("cannot fork a repository whose refs the batch has changed: fork first, or afterwards");
    }
    return transaction.ForkRepository(source, path, options).status();
  };
  Reply reply = Commit(matched, body, 201);
  AddNewRowAt(matched, path, reply);
  return reply;
}

absl::StatusOr<Reply> CreatePool(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.String("path"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, NewPath(matched, text));
  const auto body = [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId member, OpenOwner(matched, transaction));
    return transaction.CreatePool(member, path).status();
  };
  Reply reply = Commit(matched, body, 201);
  AddRowAt(matched, path, reply);
  return reply;
}

absl::StatusOr<Reply> LinkAlternate(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.String("pool"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, txn::RepositoryPath::Parse(text));
  const auto body = [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId member, OpenOwner(matched, transaction));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId pool, OpenSame(matched, transaction, path));
    return transaction.LinkAlternate(member, pool);
  };
  return Commit(matched, body, 201);
}

// The pool of a network cannot be opened by its path, and is outside every prefix.
absl::StatusOr<RepositoryId> OpenPoolOf(const Matched& matched, txn::Transaction& transaction,
                                        const RepositoryId& member, const txn::RepositoryPath& path) {
  REPOTXN_ASSIGN_OR_RETURN(const auto pool, txn::NetworkOf(transaction, member));
  if (pool && path.text() == absl::StrCat(txn::kNetworkPoolPrefix, pool->ToHex())) return *pool;
  return OpenSame(matched, transaction, path);
}

absl::StatusOr<Reply> UnlinkAlternate(const Matched& matched) {
  const std::string text = QueryOr(matched.call, "pool", "");
  if (text.empty()) return FieldError("missing required parameter", "pool");
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, txn::RepositoryPath::Parse(text));
  const auto body = [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId member, OpenOwner(matched, transaction));
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId pool, OpenPoolOf(matched, transaction, member, path));
    return transaction.UnlinkAlternate(member, pool);
  };
  return Commit(matched, body);
}

absl::StatusOr<Reply> ConvertToNetwork(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, txn::RepositoryPath::Parse(matched.owner));
  REPOTXN_ASSIGN_OR_RETURN(const txn::ConvertedForks converted,
                           txn::ConvertForksToNetwork(matched.store, path, matched.call.cancellation));
  Reply reply;
  reply.body = {{"network", absl::StrCat(txn::kNetworkPoolPrefix, converted.pool.ToHex())},
                {"repositories", converted.repositories},
                {"joined", converted.joined}};
  return reply;
}

absl::StatusOr<Reply> GetSharing(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  Reply reply;
  REPOTXN_ASSIGN_OR_RETURN(reply.body["sharing"], txn::IsSharing(*transaction, id));
  return reply;
}

absl::StatusOr<Reply> PutSharing(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  const absl::StatusOr<bool> given = fields.Bool("sharing");
  if (!given.ok()) return FieldError("invalid state of sharing: expected on (true) or off (false)", "sharing");
  const bool is_sharing = *given;
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  Reply reply = Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
    return txn::SetSharing(transaction, id, is_sharing);
  });
  if (reply.ok()) reply.body["sharing"] = is_sharing;
  return reply;
}

}  // namespace

std::vector<RouteRule> LinkRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"POST", "repositories/-/fork", ForkRepository, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"POST", "repositories/-/network", ConvertToNetwork, kAdmin, kStore,
       {.kind = CallKind::kLong, .on_repeat = OnRepeat::kReplay}},
      {"GET", "repositories/-/sharing", GetSharing, kRead, kOwner},
      {"PUT", "repositories/-/sharing", PutSharing, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"POST", "repositories/-/pool", CreatePool, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"POST", "repositories/-/alternates", LinkAlternate, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"DELETE", "repositories/-/alternates", UnlinkAlternate, kAdmin, kOwner, InBatch({.query = {"pool"}})},
  };
}

}  // namespace repotxn::admin
