// Groups: what is in one, and their removal.
#include <string>

#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

absl::StatusOr<Reply> ListGroup(const Matched& matched) {
  // The groups above the prefix can be listed too, and show only the way to it.
  const PathPrefix& prefix = matched.call.prefix;
  if (!prefix.IsBelow(matched.item)) REPOTXN_RETURN_IF_ERROR(prefix.Check(matched.item));
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const auto entries, transaction->ListGroup(matched.item));
  Reply reply;
  reply.body["group"] = matched.item;
  reply.body["entries"] = Json::array();
  for (const txn::GroupEntry& entry : entries) {
    const std::string path = matched.item.empty() ? entry.name : matched.item + "/" + entry.name;
    if (!prefix.Covers(path) && (entry.repository || !prefix.IsBelow(path))) continue;
    Json item = {{"name", entry.name}, {"kind", entry.repository ? "repository" : "group"}};
    if (entry.repository) item["id"] = entry.repository->ToHex();
    reply.body["entries"].push_back(std::move(item));
  }
  return reply;
}

absl::StatusOr<Reply> RemoveGroup(const Matched& matched) {
  REPOTXN_RETURN_IF_ERROR(matched.call.prefix.Check(matched.item));
  return Commit(matched, [&](txn::Transaction& transaction) {
    return transaction.RemoveGroup(matched.item);
  });
}

}  // namespace

std::vector<RouteRule> GroupRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"GET", "groups", ListGroup, kRead, kHandler},
      {"GET", "groups/*", ListGroup, kRead, kHandler},
      {"DELETE", "groups/*", RemoveGroup, kAdmin, kHandler, InBatch()},
  };
}

}  // namespace repotxn::admin
