// The ref format of a repository: choosing it, showing it and migrating it.
#include <optional>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "objects/child/git_program.h"
#include "refs/ref_backend.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "storage/base/clean_text.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"

namespace repotxn::admin {
namespace {

absl::StatusOr<Reply> MigrateRepository(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<RefFormat> given, ReadRefFormatField(fields));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  if (!given) return FieldError("missing ref format: expected files or reftable", "ref_format");
  const RefFormat format = *given;
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path,
                           txn::RepositoryPath::Parse(matched.owner));
  // Unset if the request id had committed before, because then the body does not run.
  std::optional<bool> is_changed;
  const auto body = [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenSame(matched, transaction, path));
    REPOTXN_ASSIGN_OR_RETURN(const RefFormat before, transaction.ReadRefFormat(id));
    is_changed = before != format;
    return transaction.SetRefFormat(id, format);
  };
  Reply reply = Commit(matched, body);
  if (!reply.ok() || !reply.body.contains("lsn")) return reply;
  reply.body["path"] = path.text();
  reply.body["ref_format"] = std::string(RefFormatName(format));
  if (is_changed) reply.body["changed"] = *is_changed;
  ConvertDirectory(matched, path, format, reply);
  return reply;
}

}  // namespace

absl::StatusOr<std::optional<RefFormat>> ReadRefFormatField(JsonFields& fields) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<std::string> name,
                           fields.OptionalString("ref_format"));
  if (!name) return std::nullopt;
  const absl::StatusOr<RefFormat> format = ParseRefFormat(absl::AsciiStrToLower(*name));
  if (!format.ok()) return FieldError(format.status().message(), "ref_format");
  return *format;
}

std::optional<RefFormat> AddRefFormat(txn::Transaction& transaction, const RepositoryId& id,
                                      Json& body) {
  const absl::StatusOr<RefFormat> format = transaction.ReadRefFormat(id);
  body["ref_format"] = format.ok() ? Json(std::string(RefFormatName(*format))) : Json();
  return format.ok() ? std::optional(*format) : std::nullopt;
}

void ConvertDirectory(const Matched& matched, const txn::RepositoryPath& path, RefFormat format,
                      Reply& reply) {
  if (!reply.ok() || !reply.body.contains("lsn")) return;
  // A snapshot needs a Git that reads the format. Without one, this call has converted nothing.
  if (!objects::RequireGit(refs::RefBackend::Of(format).traits().oldest_git, "").ok()) return;
  // Unlike Store::Materialize(), this neither waits for other repositories nor reports their
  // faults.
  const absl::Status converted = matched.store.PinSnapshot(path, txn::kLocalRead).status();
  if (converted.ok() || absl::IsNotFound(converted)) return;
  reply.body["warning"] = storage::CleanLine(
      absl::StrCat("the change is committed, but its directory is not ready for Git yet: ",
                   matched.call.is_by_operator() ? std::string(converted.message())
                                                 : storage::ClientMessage(converted)));
}

std::vector<RouteRule> RefFormatRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"POST", "repositories/-/migrate", MigrateRepository, kAdmin, kOwner, {.takes_body = true}},
  };
}

}  // namespace repotxn::admin
