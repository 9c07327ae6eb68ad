// Repositories: create, list, show, delete, bring back, move.
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/hidden_refs.h"
#include "server/admin/routes/routes.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"
#include "txn/current_answers.h"
#include "txn/fork_network.h"
#include "txn/quota.h"
#include "txn/read_only.h"

namespace repotxn::admin {
namespace {

// [{"id", "path"}] of those that `prefix` covers.
absl::StatusOr<Json> Named(txn::Transaction& transaction, const std::vector<RepositoryId>& ids,
                           const PathPrefix& prefix) {
  Json list = Json::array();
  for (const RepositoryId& id : ids) {
    REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo row, transaction.Describe(id));
    if (prefix.Covers(row.path)) list.push_back({{"id", id.ToHex()}, {"path", row.path}});
  }
  return list;
}

// Names the first few repositories that borrow from `id` and that the caller may see.
absl::Status WithBorrowers(const absl::Status& refusal, txn::Transaction& transaction, const RepositoryId& id,
                           const PathPrefix& prefix) {
  constexpr size_t kNamedMax = 5;
  REPOTXN_ASSIGN_OR_RETURN(const auto members, transaction.Members(id));
  REPOTXN_ASSIGN_OR_RETURN(const Json named, Named(transaction, members, prefix));
  if (named.empty()) return refusal;
  std::string message = absl::StrCat(storage::ClientMessage(refusal), " (`repo unlink PATH POOL-PATH`, or `repo network PATH` for all): ");
  for (size_t i = 0; i < std::min(named.size(), kNamedMax); ++i) {
    absl::StrAppend(&message, i == 0 ? "" : ", ", named[i].at("path").get<std::string>());
  }
  return absl::FailedPreconditionError(absl::StrCat(message, named.size() > kNamedMax ? ", and more in `repo show`" : ""));
}

// A deleted repository belongs to the path that it had last.
absl::StatusOr<std::vector<txn::RepositoryInfo>> ListCoveredDeleted(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(auto rows, matched.store.ListDeletedRepositories(txn::kLocalRead));
  std::erase_if(rows, [&](const txn::RepositoryInfo& row) {
    // An unused pool is among them until its last reader has gone.
    return !matched.call.prefix.Covers(row.path) || row.path == absl::StrCat(txn::kNetworkPoolPrefix, row.id.ToHex());
  });
  return rows;
}

// Outside the prefix the error is that of an id that does not exist.
absl::Status CheckDeletedIsCovered(const Matched& matched, const RepositoryId& id) {
  if (matched.call.prefix.is_whole_store()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, ListCoveredDeleted(matched));
  const auto is_it = [&](const txn::RepositoryInfo& row) { return row.id == id; };
  return absl::c_any_of(rows, is_it) ? absl::OkStatus() : absl::NotFoundError("no deleted repository has this id");
}

// AddRowAt(). Returns the ref format, if it was added.
std::optional<RefFormat> AddRowAndRefFormat(const Matched& matched, const txn::RepositoryPath& path, Reply& reply) {
  if (!reply.ok() || !reply.body.contains("lsn")) return std::nullopt;
  const auto transaction = BeginRead(matched.store, matched.call);
  if (!transaction.ok()) return std::nullopt;
  const absl::StatusOr<RepositoryId> id = (*transaction)->OpenRepository(path);
  if (!id.ok()) return std::nullopt;
  const absl::StatusOr<txn::RepositoryInfo> row = (*transaction)->Describe(*id);
  // A newer row may be that of another repository, which has taken the path since.
  const auto lsn = reply.body["lsn"].get<uint64_t>();
  if (!row.ok() || (lsn != 0 && row->version.value() > lsn)) return std::nullopt;
  AddRow(*row, reply.body);
  return AddRefFormat(**transaction, *id, reply.body);
}

absl::StatusOr<Reply> ListRepositories(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const int limit, LimitOf(matched.call));
  const std::string prefix = QueryOr(matched.call, "prefix", "");
  const std::string after = QueryOr(matched.call, "after", "");
  const std::string ref_formats = QueryOr(matched.call, "ref_formats", "false");
  if (ref_formats != "true" && ref_formats != "false") return FieldError("invalid value: expected true or false", "ref_formats");
  // One more than asked for tells whether there is a next page.
  REPOTXN_ASSIGN_OR_RETURN(auto rows, ListCovered(matched, prefix, after, limit + 1));
  Reply reply;
  reply.body["repositories"] = Json::array();
  const bool has_more = rows.size() > static_cast<size_t>(limit);
  if (has_more) rows.resize(static_cast<size_t>(limit));
  // The catalogue does not have the ref format, so it costs a look at each directory.
  std::unique_ptr<txn::Transaction> transaction;
  if (ref_formats == "true") {
    REPOTXN_ASSIGN_OR_RETURN(transaction, BeginRead(matched.store, matched.call));
  }
  for (const txn::RepositoryInfo& row : rows) {
    Json item;
    AddRow(row, item);
    if (transaction != nullptr) AddRefFormat(*transaction, row.id, item);
    reply.body["repositories"].push_back(std::move(item));
  }
  if (has_more) reply.body["next"] = rows.back().path;
  return reply;
}

absl::StatusOr<Reply> CreateRepository(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string text, fields.String("path"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string format, fields.StringOr("format", "sha1"));
  txn::CreateOptions options;
  REPOTXN_ASSIGN_OR_RETURN(options.head_target, fields.StringOr("head", options.head_target));
  REPOTXN_ASSIGN_OR_RETURN(const bool ensure, fields.BoolOr("ensure", false));
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<RefFormat> ref_format, ReadRefFormatField(fields));
  options.ref_format = ref_format.value_or(options.ref_format);
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, NewPath(matched, text));
  REPOTXN_ASSIGN_OR_RETURN(options.format, ParseObjectFormat(absl::AsciiStrToLower(format)));
  const auto body = [&](txn::Transaction& transaction) {
    return ensure ? transaction.EnsureRepository(path, options).status()
                  : transaction.CreateRepository(path, options).status();
  };
  Reply reply = Commit(matched, body, 201);
  AddNewRowAt(matched, path, reply);
  return reply;
}

absl::StatusOr<Reply> ShowRepository(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path,
                           txn::RepositoryPath::Parse(matched.item));
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, transaction->OpenRepository(path));
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryInfo row, transaction->Describe(id));
  REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue head,
                           transaction->ReadRef(id, refs::RefName::Head()));
  Reply reply;
  AddRow(row, reply.body);
  AddRefFormat(*transaction, id, reply.body);
  // Settings that cannot be read must not hide the row.
  const absl::StatusOr<HiddenRefs> hidden = HiddenRefs::For(matched.call, *transaction, id);
  SetBytes(reply.body, "head", hidden.ok() && !hidden->Hides(refs::RefName::Head(), head).value_or(true) ? head.ToString() : "hidden");
  REPOTXN_ASSIGN_OR_RETURN(reply.body["read_only"], txn::IsReadOnly(*transaction, id));
  REPOTXN_ASSIGN_OR_RETURN(const auto pools, transaction->Alternates(id));
  REPOTXN_ASSIGN_OR_RETURN(reply.body["alternates"], Named(*transaction, pools, matched.call.prefix));
  REPOTXN_ASSIGN_OR_RETURN(const auto network, txn::NetworkOf(*transaction, id));
  if (network) {
    reply.body["network"] = absl::StrCat(txn::kNetworkPoolPrefix, network->ToHex());
    REPOTXN_ASSIGN_OR_RETURN(reply.body["sharing"], txn::IsSharing(*transaction, id));
  }
  REPOTXN_ASSIGN_OR_RETURN(const auto members, transaction->Members(id));
  REPOTXN_ASSIGN_OR_RETURN(reply.body["members"], Named(*transaction, members, matched.call.prefix));
  const absl::StatusOr<txn::InventorySummary> size = matched.store.Inventory(path);
  if (!size.ok()) return absl::IsFailedPrecondition(size.status()) ? absl::StatusOr<Reply>(reply) : size.status();
  reply.body["bytes"] = size->pack_bytes + size->file_bytes;
  const absl::StatusOr<txn::RepositorySize> with_pools = txn::ReadSize(*transaction, id);
  if (!absl::IsFailedPrecondition(with_pools.status())) REPOTXN_RETURN_IF_ERROR(with_pools.status());
  if (with_pools.ok()) reply.body["borrowed_bytes"] = with_pools->borrowed_bytes;
  reply.body["packs"] = size->packs;
  return reply;
}

absl::StatusOr<Reply> DeleteRepository(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path,
                           txn::RepositoryPath::Parse(matched.item));
  // Empty until the body ran: a call that finds its request committed tells no id.
  std::string id_text;
  const auto body = [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenSame(matched, transaction, path));
    id_text = id.ToHex();
    const absl::Status deleted = transaction.DeleteRepository(id);
    return absl::IsFailedPrecondition(deleted) ? WithBorrowers(deleted, transaction, id, matched.call.prefix) : deleted;
  };
  Reply reply = Commit(matched, body);
  if (reply.ok() && !id_text.empty()) reply.body["id"] = id_text;
  return reply;
}

absl::StatusOr<Reply> UndeleteRepository(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string id_text, fields.String("id"));
  REPOTXN_ASSIGN_OR_RETURN(const std::string path_text, fields.String("path"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, RepositoryId::FromHex(id_text));
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, NewPath(matched, path_text));
  Reply reply = Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
    // This reads a state no older than the snapshot. If the row has changed since the snapshot, the commit conflicts.
    REPOTXN_RETURN_IF_ERROR(CheckDeletedIsCovered(matched, id));
    return transaction.UndeleteRepository(id, path);
  });
  AddRowAt(matched, path, reply);
  return reply;
}

absl::StatusOr<Reply> ListDeletedRepositories(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const auto rows, ListCoveredDeleted(matched));
  Reply reply;
  reply.body["repositories"] = Json::array();
  for (const txn::RepositoryInfo& row : rows) AddRow(row, reply.body["repositories"].emplace_back());
  return reply;
}

absl::StatusOr<Reply> PurgeRepository(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string name, fields.String("repository"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  // The key is recorded after the purge. A retry by path could meet a later repository of that path.
  if (!matched.call.request_id.empty() && !RepositoryId::FromHex(name).ok()) {
    return absl::InvalidArgumentError("a purge with an Idempotency-Key needs the repository's id, not its path");
  }
  REPOTXN_ASSIGN_OR_RETURN(auto rows, ListCoveredDeleted(matched));
  std::erase_if(rows, [&](const txn::RepositoryInfo& row) { return row.id.ToHex() != name && row.path != name; });
  if (rows.empty()) return absl::NotFoundError("no deleted repository has this id or path: delete it first");
  if (rows.size() > 1) return absl::FailedPreconditionError("several deleted repositories had this path: give an id");
  const absl::Status purged = matched.store.PurgeRepository(rows.front().id);
  if (absl::IsFailedPrecondition(purged) && !matched.call.prefix.is_whole_store()) {
    // The store's message names a borrower, which may be outside the prefix.
    return absl::FailedPreconditionError("the repository is no longer deleted, or another deleted one borrows objects from it");
  }
  REPOTXN_RETURN_IF_ERROR(purged);
  Reply reply;
  reply.body = {{"outcome", "committed"}, {"id", rows.front().id.ToHex()}, {"path", rows.front().path}};
  return reply;
}

absl::StatusOr<Reply> MoveRepository(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const std::string to, fields.String("to"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  REPOTXN_ASSIGN_OR_RETURN(const txn::RepositoryPath path, NewPath(matched, to));
  Reply reply =
      Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
        return transaction.MoveRepository(id, path);
      });
  AddRowAt(matched, path, reply);
  return reply;
}

absl::StatusOr<Reply> GetReadOnly(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  Reply reply;
  REPOTXN_ASSIGN_OR_RETURN(reply.body["read_only"], txn::IsReadOnly(*transaction, id));
  return reply;
}

absl::StatusOr<Reply> PutReadOnly(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  const absl::StatusOr<bool> given = fields.Bool("read_only");
  if (!given.ok()) return FieldError("invalid state of the read-only switch: expected on (true) or off (false)", "read_only");
  const bool read_only = *given;
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  Reply reply = Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
    return txn::SetReadOnly(transaction, id, read_only);
  });
  if (reply.ok()) reply.body["read_only"] = read_only;
  return reply;
}

}  // namespace

absl::StatusOr<std::vector<txn::RepositoryInfo>> ListCovered(const Matched& matched, const std::string& begins_with,
                                                             const std::string& after, int limit) {
  const PathPrefix& prefix = matched.call.prefix;
  const std::string below = prefix.path() + "/";
  if (prefix.is_whole_store() || absl::StartsWith(begins_with, below)) {
    return matched.store.ListRepositories(begins_with, after, limit, txn::kLocalRead);
  }
  if (!absl::StartsWith(below, begins_with)) return std::vector<txn::RepositoryInfo>();
  // The prefix is either one repository or a group. Paths such as "team-b" sort between "team" and "team/".
  REPOTXN_ASSIGN_OR_RETURN(auto first, matched.store.ListRepositories(prefix.path(), after, 1, txn::kLocalRead));
  if (!first.empty() && first.front().path == prefix.path()) return first;
  return matched.store.ListRepositories(below, after, limit, txn::kLocalRead);
}

void AddRow(const txn::RepositoryInfo& row, Json& body) {
  body["path"] = row.path;
  body["id"] = row.id.ToHex();
  const absl::string_view format = ObjectFormatName(row.format);
  body["format"] = std::string(format.data(), format.size());
  body["version"] = row.version.value();
  // All 64 bits are in use, more than a JSON number holds everywhere.
  body["partition"] = absl::StrCat(row.partition);
}

void AddRowAt(const Matched& matched, const txn::RepositoryPath& path, Reply& reply) {
  AddRowAndRefFormat(matched, path, reply);
}

void AddNewRowAt(const Matched& matched, const txn::RepositoryPath& path, Reply& reply) {
  const std::optional<RefFormat> format = AddRowAndRefFormat(matched, path, reply);
  if (format && *format != RefFormat::kFiles) ConvertDirectory(matched, path, *format, reply);
}

std::vector<RouteRule> RepositoryRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"GET", "repositories", ListRepositories, kRead, kHandler, {.query = {"prefix", "after", "limit", "ref_formats"}}},
      {"POST", "repositories", CreateRepository, kAdmin, kHandler, InBatch({.takes_body = true})},
      {"GET", "repositories/*", ShowRepository, kRead, kItem},
      {"DELETE", "repositories/*", DeleteRepository, kAdmin, kItem, InBatch()},
      {"GET", "deleted", ListDeletedRepositories, kRead, kHandler},
      {"POST", "purge", PurgeRepository, kAdmin, kHandler, {.takes_body = true, .on_repeat = OnRepeat::kReplay}},
      {"POST", "undelete", UndeleteRepository, kAdmin, kHandler, InBatch({.takes_body = true})},
      {"POST", "repositories/-/move", MoveRepository, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"GET", "repositories/-/read-only", GetReadOnly, kRead, kOwner},
      {"PUT", "repositories/-/read-only", PutReadOnly, kAdmin, kOwner, InBatch({.takes_body = true})},
  };
}

}  // namespace repotxn::admin
