// The quota of a repository (txn/quota.h): showing, setting and removing it.
#include <cstdint>
#include <optional>

#include "server/admin/base/json_fields.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"
#include "txn/quota.h"

namespace repotxn::admin {
namespace {

Json QuotaJson(std::optional<int64_t> bytes) { return bytes ? Json(*bytes) : Json(); }

absl::StatusOr<Reply> GetQuota(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<int64_t> quota, txn::ReadQuota(*transaction, id));
  REPOTXN_ASSIGN_OR_RETURN(const txn::QuotaUsage usage, txn::ReadQuotaUsage(matched.store, id));
  Reply reply;
  reply.body["quota_bytes"] = QuotaJson(quota);
  reply.body["used_bytes"] = usage.used_bytes;
  reply.body["reserved_bytes"] = usage.reserved_bytes;
  return reply;
}

Reply CommitQuota(const Matched& matched, std::optional<int64_t> bytes) {
  Reply reply = Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
    return txn::SetQuota(transaction, id, bytes);
  });
  if (reply.ok()) reply.body["quota_bytes"] = QuotaJson(bytes);
  return reply;
}

absl::StatusOr<Reply> PutQuota(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  const absl::StatusOr<std::optional<int64_t>> bytes = fields.OptionalInteger("quota_bytes");
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  if (!bytes.ok() || bytes->value_or(0) <= 0) {
    return FieldError("invalid quota: expected a positive number of bytes; DELETE removes a quota",
                      "quota_bytes");
  }
  return CommitQuota(matched, *bytes);
}

absl::StatusOr<Reply> DeleteQuota(const Matched& matched) {
  return CommitQuota(matched, std::nullopt);
}

}  // namespace

std::vector<RouteRule> QuotaRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      // Pushes reserve their shares on the node that owns the log.
      {"GET", "repositories/-/quota", GetQuota, kRead, kOwner, {.prefers_owner = true}},
      {"PUT", "repositories/-/quota", PutQuota, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"DELETE", "repositories/-/quota", DeleteQuota, kAdmin, kOwner, InBatch()},
  };
}

}  // namespace repotxn::admin
