// Refs and HEAD. A value is "absent", "ref: <name>" or an object id in hex.
#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "protocol/wire/ref_completer.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/base/page_token.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/hidden_refs.h"
#include "server/admin/routes/routes.h"
#include "services/bucket_cache.h"
#include "storage/status_macros.h"
#include "txn/bucket_options.h"
#include "txn/ref_selection.h"

namespace repotxn::admin {
namespace {

using refs::RefName;
using refs::RefUpdate;
using refs::RefValue;
using ListedRefs = std::vector<std::pair<RefName, RefValue>>;

constexpr size_t kUpdatesMax = 10'000;
constexpr int kRefsSkippedAtOnce = 1000;

absl::StatusOr<RefName> NameOf(const Matched& matched) {
  return RefName::Parse(absl::StrCat("refs/", matched.item));
}

// The names of those `listed` refs whose objects have to be read to peel them.
absl::StatusOr<absl::flat_hash_set<std::string>> UnpeeledAmong(txn::Transaction& transaction, const RepositoryId& id,
                                                               const ListedRefs& listed, bool may_be_evicted) {
  absl::flat_hash_set<std::string> names;
  for (const auto& [name, value] : listed) {
    if (value.is_object() && value.peeled().empty() && refs::MayPointToTag(name.text())) names.insert(name.text());
  }
  if (!may_be_evicted || names.empty()) return names;
  // A packed ref says that it is no tag, which spares a download.
  REPOTXN_ASSIGN_OR_RETURN(txn::RefSelection selection, txn::SelectRefs(transaction, id, std::vector(names.begin(), names.end())));
  if (!selection.refs.IsPackedPeelingKnown()) return names;
  absl::flat_hash_set<std::string> loose;
  for (const refs::RefList::Override& ref : selection.refs.overrides()) {
    if (names.contains(ref.name)) loose.insert(ref.name);
  }
  return loose;
}

absl::StatusOr<Json> ToJson(const Matched& matched, txn::Transaction& transaction, const RepositoryId& id,
                            const ListedRefs& listed) {
  REPOTXN_ASSIGN_OR_RETURN(const auto unpeeled, UnpeeledAmong(transaction, id, listed, matched.store.cache()->is_in_use()));
  Json items = Json::array();
  for (const auto& [name, value] : listed) {
    refs::RefList::Override ref{.name = name.text(), .value = value};
    if (unpeeled.contains(ref.name)) {
      const absl::Status read = protocol::RefCompleter(transaction, id, /*peel=*/true).Complete(&ref);
      // Whoever repairs a repository has to list the refs of its damaged objects.
      const bool is_damage = absl::IsDataLoss(read) || absl::IsNotFound(read) || absl::IsFailedPrecondition(read);
      if (!is_damage || txn::IsEvicted(read)) REPOTXN_RETURN_IF_ERROR(read);
    }
    Json& item = items.emplace_back();
    SetBytes(item, "name", name.text());
    SetBytes(item, "value", value.ToString());
    if (!ref.value.peeled().empty() && refs::MayPointToTag(ref.name)) item["peeled"] = ref.value.peeled().ToHex();
  }
  return items;
}

absl::StatusOr<std::optional<RefValue>> ExpectedFrom(const std::optional<std::string>& text) {
  if (!text) return std::optional<RefValue>();
  REPOTXN_ASSIGN_OR_RETURN(RefValue value, ParseRefValue(*text));
  return std::optional<RefValue>(std::move(value));
}

// Fields "value", "expected" and "no_deref" of an update of `name`.
absl::StatusOr<RefUpdate> ReadUpdate(RefName name, JsonFields& fields) {
  RefUpdate update{.name = std::move(name)};
  REPOTXN_ASSIGN_OR_RETURN(const std::string value, fields.String("value"));
  REPOTXN_ASSIGN_OR_RETURN(update.value, ParseRefValue(value));
  REPOTXN_ASSIGN_OR_RETURN(const auto expected, fields.OptionalString("expected"));
  REPOTXN_ASSIGN_OR_RETURN(update.expected, ExpectedFrom(expected));
  REPOTXN_ASSIGN_OR_RETURN(update.no_deref, fields.BoolOr("no_deref", false));
  return update;
}

absl::Status StageRefUpdate(const Matched& matched, txn::Transaction& transaction, const RepositoryId& id, const RefUpdate& update) {
  if (matched.joint != nullptr) matched.joint->with_changed_refs.insert(id);
  return transaction.UpdateRef(id, update);
}

Reply Update(const Matched& matched, const std::vector<RefUpdate>& updates) {
  return Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
    for (const RefUpdate& update : updates) {
      REPOTXN_RETURN_IF_ERROR(StageRefUpdate(matched, transaction, id, update));
    }
    return absl::OkStatus();
  });
}

absl::StatusOr<Reply> GetHead(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  REPOTXN_ASSIGN_OR_RETURN(const RefValue head, transaction->ReadRef(id, RefName::Head()));
  REPOTXN_ASSIGN_OR_RETURN(const HiddenRefs hidden, HiddenRefs::For(matched.call, *transaction, id));
  if (hidden.Hides(RefName::Head(), head)) return absl::NotFoundError("HEAD is hidden: reading it needs the right admin");
  REPOTXN_ASSIGN_OR_RETURN(const Json items, ToJson(matched, *transaction, id, {{RefName::Head(), head}}));
  return Reply{200, items.front()};
}

absl::StatusOr<Reply> SetHead(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(RefUpdate update, ReadUpdate(RefName::Head(), fields));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  update.no_deref = true;
  return Update(matched, {update});
}

// Transaction::ScanRefs() without the refs that the caller may not see.
absl::StatusOr<ListedRefs> ScanShownRefs(const Call& call, txn::Transaction& transaction, const RepositoryId& id,
                                         std::string after, int limit) {
  REPOTXN_ASSIGN_OR_RETURN(const HiddenRefs hidden, HiddenRefs::For(call, transaction, id));
  const std::string prefix = QueryOr(call, "prefix", "");
  ListedRefs shown;
  for (int step = limit;; step = std::max(limit, kRefsSkippedAtOnce)) {
    REPOTXN_ASSIGN_OR_RETURN(const ListedRefs page, transaction.ScanRefs(id, prefix, after, step));
    for (const auto& [name, value] : page) {
      if (!hidden.Hides(name, value)) shown.emplace_back(name, value);
      if (std::ssize(shown) == limit) return shown;
    }
    if (std::ssize(page) < step) return shown;
    after = page.back().first.text();
  }
}

absl::StatusOr<Reply> ListRefs(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const int limit, LimitOf(matched.call));
  const std::string after = NameOfPageToken(QueryOr(matched.call, "after", ""));
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  // One more ref tells whether there is a next page.
  REPOTXN_ASSIGN_OR_RETURN(auto refs, ScanShownRefs(matched.call, *transaction, id, after, limit + 1));
  Reply reply;
  reply.body["refs"] = Json::array();
  if (std::ssize(refs) > limit) {
    refs.pop_back();
    SetPageToken(reply.body, refs.back().first.text());
  }
  REPOTXN_ASSIGN_OR_RETURN(reply.body["refs"], ToJson(matched, *transaction, id, refs));
  return reply;
}

absl::StatusOr<Reply> GetRef(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const RefName name, NameOf(matched));
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  REPOTXN_ASSIGN_OR_RETURN(const RefValue value, transaction->ReadRef(id, name));
  REPOTXN_ASSIGN_OR_RETURN(const HiddenRefs hidden, HiddenRefs::For(matched.call, *transaction, id));
  if (value.is_absent() || hidden.Hides(name, value)) return absl::NotFoundError("ref does not exist");
  REPOTXN_ASSIGN_OR_RETURN(const Json items, ToJson(matched, *transaction, id, {{name, value}}));
  return Reply{200, items.front()};
}

absl::StatusOr<Reply> PutRef(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(RefName name, NameOf(matched));
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(const RefUpdate update, ReadUpdate(std::move(name), fields));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  return Update(matched, {update});
}

absl::StatusOr<Reply> DeleteRef(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(RefName name, NameOf(matched));
  RefUpdate update{.name = std::move(name), .value = RefValue::Absent(), .no_deref = true};
  const auto expected = matched.call.query.find("expected");
  if (expected != matched.call.query.end()) {
    REPOTXN_ASSIGN_OR_RETURN(update.expected, ParseRefValue(expected->second));
  }
  // Deleting what is not there changes nothing, and is told.
  return Commit(matched, [&](txn::Transaction& transaction) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, transaction));
    REPOTXN_ASSIGN_OR_RETURN(const RefValue found, transaction.ReadRef(id, update.name));
    if (found.is_absent() && !update.expected) return absl::NotFoundError("ref does not exist");
    return StageRefUpdate(matched, transaction, id, update);
  });
}

absl::StatusOr<Reply> UpdateRefs(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(JsonFields fields, JsonFields::Parse(matched.call.body));
  REPOTXN_ASSIGN_OR_RETURN(std::vector<JsonFields> items, fields.Objects("updates"));
  REPOTXN_RETURN_IF_ERROR(fields.Finish());
  if (items.size() > kUpdatesMax) {
    return absl::ResourceExhaustedError("too many updates: expected at most 10000");
  }
  std::vector<RefUpdate> updates;
  for (JsonFields& item : items) {
    REPOTXN_ASSIGN_OR_RETURN(const std::string text, item.Bytes("name"));
    REPOTXN_ASSIGN_OR_RETURN(RefName name, RefName::Parse(text));
    REPOTXN_ASSIGN_OR_RETURN(RefUpdate update, ReadUpdate(std::move(name), item));
    REPOTXN_RETURN_IF_ERROR(item.Finish());
    updates.push_back(std::move(update));
  }
  return Update(matched, updates);
}

}  // namespace

absl::StatusOr<RefValue> ParseRefValue(const std::string& text) {
  if (absl::EqualsIgnoreCase(text, "absent")) return RefValue::Absent();
  absl::string_view rest = text;
  if (absl::ConsumePrefix(&rest, "ref: ")) {
    REPOTXN_ASSIGN_OR_RETURN(RefName target, RefName::Parse(rest));
    if (target.IsHead()) {
      return absl::InvalidArgumentError("invalid symbolic ref target: expected a name under refs/");
    }
    return RefValue::Symbolic(std::move(target));
  }
  const absl::StatusOr<ObjectId> oid = ObjectId::FromHex(text);
  if (!oid.ok()) {
    return FieldError("invalid ref value: expected 'absent', 'ref: NAME' or an object id", "value");
  }
  return RefValue::Object(*oid);
}

std::vector<RouteRule> RefRoutes() {
  using enum Right;
  using enum PrefixRule;
  return {
      {"GET", "repositories/-/head", GetHead, kRead, kOwner},
      {"PUT", "repositories/-/head", SetHead, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"GET", "repositories/-/refs", ListRefs, kRead, kOwner, {.query = {"prefix", "after", "limit"}}},
      {"POST", "repositories/-/refs", UpdateRefs, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"GET", "repositories/-/refs/*", GetRef, kRead, kOwner},
      {"PUT", "repositories/-/refs/*", PutRef, kAdmin, kOwner, InBatch({.takes_body = true})},
      {"DELETE", "repositories/-/refs/*", DeleteRef, kAdmin, kOwner, InBatch({.query = {"expected"}})},
  };
}

}  // namespace repotxn::admin
