// Files of a repository: config, hooks, description.
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "objects/config/confined_rules.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "storage/status_macros.h"
#include "txn/repository_settings.h"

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

absl::Status CheckNotBarred(const std::string& why) {
  if (why.empty()) return absl::OkStatus();
  return absl::PermissionDeniedError(absl::StrCat("the token may not write this file, because ",
                                                  why,
                                                  ": expected an admin token without a prefix"));
}

// Transaction::PutFile() for a caller with a prefix, which does not confine what the server runs.
// After an error the transaction must not commit.
absl::Status PutConfinedFile(txn::Transaction& transaction, const RepositoryId& id,
                             const std::string& path, const txn::FileValue& file) {
  const absl::StatusOr<txn::FileValue> stored = transaction.ReadFile(id, path);
  if (!absl::IsNotFound(stored.status())) REPOTXN_RETURN_IF_ERROR(stored.status());
  const txn::FileValue before = stored.value_or(txn::FileValue{"", 0});
  if (objects::IsConfigFile(path)) {
    REPOTXN_RETURN_IF_ERROR(transaction.PutFile(id, path, file));
    REPOTXN_ASSIGN_OR_RETURN(const auto config, objects::ParsedConfig::Parse(file.content));
    const auto old = objects::ParsedConfig::Parse(before.content).value_or(objects::ParsedConfig());
    for (const objects::ParsedConfig::Setting& setting : config.settings()) {
      REPOTXN_RETURN_IF_ERROR(CheckNotBarred(objects::WhySettingIsBarred(setting, old)));
    }
    return absl::OkStatus();
  }
  REPOTXN_ASSIGN_OR_RETURN(const objects::ParsedConfig settings,
                           txn::ReadSettings(transaction, id));
  REPOTXN_RETURN_IF_ERROR(CheckNotBarred(objects::WhyFileIsBarred(path, file.content, before.mode, settings)));
  // Only the staged file tells which mode it gets.
  REPOTXN_RETURN_IF_ERROR(transaction.PutFile(id, path, file));
  REPOTXN_ASSIGN_OR_RETURN(const txn::FileValue after, transaction.ReadFile(id, path));
  return CheckNotBarred(objects::WhyFileIsBarred(path, file.content, after.mode, settings));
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
    return matched.call.is_by_operator() ? transaction.PutFile(id, matched.item, file)
                                         : PutConfinedFile(transaction, id, matched.item, file);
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
      {"GET", "repositories/-/files", ListFiles, kAdmin, kOwner, {.query = {"below"}}},
      {"GET", "repositories/-/files/*", GetFile, kAdmin, kOwner},
      {"PUT", "repositories/-/files/*", PutFile, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"DELETE", "repositories/-/files/*", DeleteFile, kAdmin, kOwner, InBatch()},
  };
}

}  // namespace repotxn::admin
