// Files of a repository: config, hooks, description.
#include <optional>
#include <string>

#include "absl/strings/str_format.h"
#include "admin/base/json_fields.h"
#include "admin/routes/commit_reply.h"
#include "admin/routes/routes.h"
#include "storage/status_macros.h"

namespace repotxn::admin {
namespace {

// "0644", "755": permission bits in octal.
absl::StatusOr<uint32_t> ParseMode(const std::string& text) {
  uint32_t mode = 0;
  for (const char c : text) {
    if (c < '0' || c > '7') return FieldError("invalid mode: expected an octal number", "mode");
    mode = mode * 8 + static_cast<uint32_t>(c - '0');
    if (mode > 0777) break;
  }
  if (text.empty() || mode > 0777) return FieldError("invalid mode: expected 0000 to 0777", "mode");
  return mode;
}

absl::StatusOr<Reply> GetFile(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  REPOTXN_ASSIGN_OR_RETURN(const txn::FileValue file, transaction->ReadFile(id, matched.item));
  Reply reply;
  SetBytes(reply.body, "path", matched.item);
  reply.body["mode"] = absl::StrFormat("%04o", file.mode);
  SetBytes(reply.body, "content", file.content);
  return reply;
}

absl::StatusOr<Reply> PutFile(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  txn::FileValue file;
  REPOTXN_ASSIGN_OR_RETURN(file.content, fields.Bytes("content"));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<std::string> mode, fields.OptionalString("mode"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  if (mode) {
    REPOTXN_ASSIGN_OR_RETURN(file.mode, ParseMode(*mode));
  }
  return Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
    return transaction.PutFile(id, matched.item, file);
  });
}

absl::StatusOr<Reply> DeleteFile(const Matched& matched) {
  return Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
    const absl::Status removed = transaction.RemoveFile(id, matched.item);
    if (!absl::IsNotFound(removed)) return removed;
    // Writing a file creates its parents, and no other call removes them.
    return transaction.RemoveDirectory(id, matched.item).ok() ? absl::OkStatus() : removed;
  });
}

absl::StatusOr<Reply> ListFiles(const Matched& matched) {
  const std::string below = QueryOr(matched.call, "below", "");
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  REPOTXN_ASSIGN_OR_RETURN(const auto names, transaction->ListDirectory(id, below));
  Reply reply;
  SetBytes(reply.body, "directory", below);
  reply.body["entries"] = Json::array();
  for (const std::string& name : names) {
    Json item;
    SetBytes(item, "name", name);
    reply.body["entries"].push_back(std::move(item));
  }
  return reply;
}

}  // namespace

std::vector<RouteRule> FileRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"GET", "repositories/-/files", ListFiles, kRead, kOwner, {.query = {"below"}}},
      {"GET", "repositories/-/files/*", GetFile, kRead, kOwner},
      {"PUT", "repositories/-/files/*", PutFile, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"DELETE", "repositories/-/files/*", DeleteFile, kAdmin, kOwner, InBatch()},
  };
}

}  // namespace repotxn::admin
