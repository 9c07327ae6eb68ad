// Refs and HEAD. A value is "absent", "ref: <name>" or an object id in hex.
#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "protocol/wire/ref_completer.h"
#include "server/admin/base/json_fields.h"
#include "server/admin/base/json_writer.h"
#include "server/admin/base/page_token.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/hidden_refs.h"
#include "server/admin/routes/routes.h"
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

bool MayLackPeeled(const ListedRefs::value_type& ref) {
  return ref.second.is_object() && refs::MayPointToTag(ref.first.view()) && ref.second.peeled().empty();
}

// A few prefixes that match the refs of `listed` that may lack their peeled ids. Outside the page they match only names that
// begin with a name in it, so that selecting them costs about as much as the page.
std::vector<std::string> PrefixesToPeel(const ListedRefs& listed) {
  std::vector<std::string> prefixes;
  const auto first = std::ranges::find_if(listed, MayLackPeeled);
  const auto last = std::ranges::find_last_if(listed, MayLackPeeled).begin();
  for (auto ref = first; ref != listed.end() && ref <= last; ++ref) {
    const std::string& name = ref->first.text();
    if (!prefixes.empty() && name.starts_with(prefixes.back())) continue;
    const auto parts_from = [&](const RefName& other) { return std::ranges::mismatch(name, other.text()).in1 - name.begin(); };
    prefixes.push_back(name.substr(0, static_cast<size_t>(std::max(parts_from(first->first), parts_from(last->first))) + 1));
  }
  return prefixes;
}

// Gives each annotated tag among `listed` its peeled id. It reads no object for a packed ref that says it is no tag.
absl::Status PeelListed(txn::Transaction& transaction, const RepositoryId& id, ListedRefs& listed) {
  std::vector<std::string> prefixes = PrefixesToPeel(listed);
  if (prefixes.empty()) return absl::OkStatus();
  REPOTXN_ASSIGN_OR_RETURN(txn::RefSelection selection, txn::SelectRefs(transaction, id, std::move(prefixes)));
  absl::flat_hash_set<std::string> doubtful;
  for (const refs::RefList::Override& ref : selection.refs.overrides()) doubtful.insert(ref.name);
  // A loose tag may have been packed since it was listed.
  selection.refs.ForEach([&, last = listed.back().first.view()](const refs::RefList::Ref& ref) {
    if (!ref.peeled_hex.empty()) doubtful.emplace(ref.name);
    return ref.name < last;
  });
  const bool is_known = selection.refs.IsPackedPeelingKnown();
  if (is_known && doubtful.empty()) return absl::OkStatus();
  protocol::RefCompleter completer(transaction, id, /*peel=*/true);
  for (auto& each : listed) {
    if (!MayLackPeeled(each) || (is_known && !doubtful.contains(each.first.text()))) continue;
    refs::RefList::Override ref{.name = each.first.text(), .value = each.second};
    const absl::Status read = completer.Complete(&ref);
    // Whoever repairs a repository has to list the refs of its damaged objects.
    const bool is_damage = absl::IsDataLoss(read) || absl::IsNotFound(read) || absl::IsFailedPrecondition(read);
    if (!is_damage || txn::IsEvicted(read)) REPOTXN_RETURN_IF_ERROR(read);
    each.second = std::move(ref.value);
  }
  return absl::OkStatus();
}

absl::Status WriteRefs(txn::Transaction& transaction, const RepositoryId& id, ListedRefs listed, JsonWriter& out) {
  REPOTXN_RETURN_IF_ERROR(PeelListed(transaction, id, listed));
  for (const auto& [name, value] : listed) {
    out.BeginObject();
    out.Bytes("name", name.view());
    value.is_object() ? out.Id("value", value.oid()) : out.Bytes("value", value.ToString());
    if (!value.peeled().empty() && refs::MayPointToTag(name.view())) out.Id("peeled", value.peeled());
    out.EndObject();
  }
  return absl::OkStatus();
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
  REPOTXN_ASSIGN_OR_RETURN(const bool is_hidden, hidden.Hides(RefName::Head(), head));
  if (is_hidden) return absl::NotFoundError("HEAD is hidden: reading it needs the right admin");
  JsonWriter out;
  REPOTXN_RETURN_IF_ERROR(WriteRefs(*transaction, id, {{RefName::Head(), head}}, out));
  return std::move(out).Finish(matched.call);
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
  shown.reserve(static_cast<size_t>(limit));
  for (int step = limit;; step = std::max(limit, kRefsSkippedAtOnce)) {
    REPOTXN_ASSIGN_OR_RETURN(ListedRefs page, transaction.ScanRefs(id, prefix, after, step));
    if (!page.empty()) after = page.back().first.text();
    for (auto& ref : page) {
      REPOTXN_ASSIGN_OR_RETURN(const bool is_hidden, hidden.Hides(ref.first, ref.second));
      if (!is_hidden) shown.push_back(std::move(ref));
      if (std::ssize(shown) == limit) return shown;
    }
    if (std::ssize(page) < step) return shown;
  }
}

absl::StatusOr<Reply> ListRefs(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const int limit, LimitOf(matched.call));
  const std::string after = NameOfPageToken(QueryOr(matched.call, "after", ""));
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  // One more ref tells whether there is a next page.
  REPOTXN_ASSIGN_OR_RETURN(auto refs, ScanShownRefs(matched.call, *transaction, id, after, limit + 1));
  Json next;
  if (std::ssize(refs) > limit) {
    refs.pop_back();
    SetPageToken(next, refs.back().first.text());
  }
  JsonWriter out;
  out.BeginObject();
  out.BeginArray("refs");
  REPOTXN_RETURN_IF_ERROR(WriteRefs(*transaction, id, std::move(refs), out));
  out.EndArray();
  if (!next.empty()) out.Fields(next);
  out.EndObject();
  return std::move(out).Finish(matched.call);
}

absl::StatusOr<Reply> GetRef(const Matched& matched) {
  REPOTXN_ASSIGN_OR_RETURN(const RefName name, NameOf(matched));
  REPOTXN_ASSIGN_OR_RETURN(const auto transaction, BeginRead(matched.store, matched.call));
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, *transaction));
  REPOTXN_ASSIGN_OR_RETURN(const RefValue value, transaction->ReadRef(id, name));
  REPOTXN_ASSIGN_OR_RETURN(const HiddenRefs hidden, HiddenRefs::For(matched.call, *transaction, id));
  REPOTXN_ASSIGN_OR_RETURN(const bool is_hidden, hidden.Hides(name, value));
  if (value.is_absent() || is_hidden) return absl::NotFoundError("ref does not exist");
  JsonWriter out;
  REPOTXN_RETURN_IF_ERROR(WriteRefs(*transaction, id, {{name, value}}, out));
  return std::move(out).Finish(matched.call);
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
