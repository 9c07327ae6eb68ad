#include "txn/format/catalogue.h"

#include <map>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "storage/base/big_endian.h"
#include "storage/status_macros.h"
#include "txn/format/bundle.h"
#include "wal/format/byte_order.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

absl::Status Damaged(absl::string_view what) {
  return absl::DataLossError(absl::StrCat("damaged row of the metadata store: ", what));
}

std::string BigEndian(uint64_t value) {
  std::string bytes;
  AppendBigEndian(value, 8, &bytes);
  return bytes;
}

// Takes the text before the next NUL off `value`.
bool TakeField(absl::string_view* value, std::string* field) {
  const size_t end = value->find('\0');
  if (end == absl::string_view::npos) return false;
  *field = std::string(value->data(), end);
  value->remove_prefix(end + 1);
  return true;
}

}  // namespace

std::string RepositoryKey(const RepositoryId& id) { return absl::StrCat("r/", id.bytes()); }
std::string PathKey(absl::string_view path) { return absl::StrCat("p/", path); }
std::string TransactionKey(const TransactionId& id) {
  char key[2 + TransactionId::kBytes] = "t/";
  id.bytes().copy(key + 2, TransactionId::kBytes);
  return std::string(key, sizeof(key));
}
std::string RequestKey(absl::string_view request_id) { return absl::StrCat("q/", request_id); }
std::string OutcomeKey(wal::Lsn lsn) { return absl::StrCat("o/", BigEndian(lsn.value())); }

std::string AlternatesKey(const RepositoryId& id) { return absl::StrCat("a/", id.bytes()); }
std::string LinksToPoolPrefix(const RepositoryId& pool) { return absl::StrCat("l/", pool.bytes()); }
std::string LinkKey(const RepositoryId& pool, const RepositoryId& member) {
  return absl::StrCat("l/", pool.bytes(), member.bytes());
}
std::string RemovedKey(int64_t removed_at_ns, const RepositoryId& id) {
  return absl::StrCat("d/", BigEndian(static_cast<uint64_t>(removed_at_ns)), id.bytes());
}
std::string KeyPrefixOfRepository(const RepositoryId& id) { return absl::StrCat("r", id.bytes()); }
std::string RemovedPackKey(const RepositoryId& id, absl::string_view pack) {
  return absl::StrCat(kRemovedPackPrefix, id.bytes(), pack);
}
std::optional<OwnedKey> SplitLoggedKey(absl::string_view logged) {
  if (absl::ConsumePrefix(&logged, kKeyPrefixOfPartition)) return OwnedKey{std::nullopt, std::string(logged)};
  if (!absl::ConsumePrefix(&logged, "r")) return std::nullopt;
  const auto id = RepositoryId::FromBytes(logged.substr(0, RepositoryId::kBytes));
  if (!id.ok()) return std::nullopt;
  return OwnedKey{*id, std::string(logged.substr(RepositoryId::kBytes))};
}
std::string KeyOfKeySpace(wal::PartitionId partition, absl::string_view key) {
  return absl::StrCat("k/", BigEndian(partition), key);
}
wal::PartitionId PartitionOfKeyRow(absl::string_view row) { return LoadBigEndian(row.substr(2, sizeof(wal::PartitionId))); }

std::string Encode(const RepositoryRow& row) {
  std::string value = row.path;
  value.push_back('\0');
  absl::StrAppend(&value, absl::Hex(row.partition));
  value.push_back('\0');
  const absl::string_view format = ObjectFormatName(row.format);
  value.append(format.data(), format.size());
  value.push_back('\0');
  if (row.is_removed()) {
    absl::StrAppend(&value, row.removed_at_ns);
    value.push_back('\0');
  }
  return value;
}

absl::StatusOr<RepositoryRow> DecodeRepositoryRow(absl::string_view value) {
  RepositoryRow row;
  std::string partition, format;
  if (!TakeField(&value, &row.path) || !TakeField(&value, &partition) ||
      !TakeField(&value, &format)) {
    return Damaged("repository");
  }
  std::string removed_at;
  if (!value.empty() &&
      (!TakeField(&value, &removed_at) || !absl::SimpleAtoi(removed_at, &row.removed_at_ns) ||
       row.removed_at_ns == 0 || !value.empty())) {
    return Damaged("repository");
  }
  if (!absl::SimpleHexAtoi(partition, &row.partition)) return Damaged("partition of a repository");
  const auto parsed = ParseObjectFormat(format);
  if (!parsed.ok()) return Damaged("object format of a repository");
  row.format = *parsed;
  return row;
}

std::string Encode(const PathRow& row) {
  return row.repository ? absl::StrCat("R", row.repository->bytes()) : std::string("G");
}

absl::StatusOr<PathRow> DecodePathRow(absl::string_view value) {
  if (value == "G") return PathRow{};
  if (value.empty() || value[0] != 'R') return Damaged("path");
  const auto id = RepositoryId::FromBytes(value.substr(1));
  if (!id.ok()) return Damaged("path");
  return PathRow{*id};
}

std::string Encode(const RequestRow& row) {
  return row.committed ? absl::StrCat("C", row.committed->bytes()) : std::string("F");
}

absl::StatusOr<RequestRow> DecodeRequestRow(absl::string_view value) {
  if (value == "F") return RequestRow{};
  if (value.empty() || value[0] != 'C') return Damaged("request id");
  const auto id = TransactionId::FromBytes(value.substr(1));
  if (!id.ok()) return Damaged("request id");
  return RequestRow{*id};
}

std::string Encode(const OutcomeRow& row) { return EncodeWithVersion(wal::Lsn::Zero(), row).substr(8); }

std::string EncodeWithVersion(wal::Lsn lsn, const OutcomeRow& row) {
  constexpr size_t kDigitsMax = 20;
  char head[8 + kDigitsMax + 1 + TransactionId::kBytes];
  wal::StoreLittle(lsn.value(), 8, head);
  char* end = head + 8 + absl::AlphaNum(absl::ToUnixNanos(row.created_at)).Piece().copy(head + 8, kDigitsMax);
  *end++ = '\0';
  end += row.transaction_id.bytes().copy(end, TransactionId::kBytes);
  std::string stored(head, end);
  if (!row.request_id.empty()) stored += row.request_id;
  return stored;
}

absl::StatusOr<OutcomeRow> DecodeOutcomeRow(absl::string_view value) {
  std::string time;
  int64_t nanoseconds = 0;
  if (!TakeField(&value, &time) || !absl::SimpleAtoi(time, &nanoseconds) ||
      value.size() < TransactionId::kBytes) {
    return Damaged("outcome");
  }
  OutcomeRow row;
  row.created_at = absl::FromUnixNanos(nanoseconds);
  REPOTXN_ASSIGN_OR_RETURN(row.transaction_id,
                           TransactionId::FromBytes(value.substr(0, TransactionId::kBytes)));
  const absl::string_view request = value.substr(TransactionId::kBytes);
  row.request_id = std::string(request.data(), request.size());
  return row;
}

std::string WithVersion(wal::Lsn lsn, absl::string_view value) {
  std::string stored(8 + value.size(), '\0');
  uint64_t rest = lsn.value();
  for (size_t i = 0; i < 8; ++i, rest >>= 8) stored[i] = static_cast<char>(rest);
  value.copy(stored.data() + 8, value.size());
  return stored;
}

absl::StatusOr<std::pair<wal::Lsn, std::string>> SplitVersion(absl::string_view stored) {
  if (stored.size() < 8) return Damaged("version");
  const absl::string_view value = stored.substr(8);
  return std::make_pair(wal::Lsn(wal::Load64(stored, 0)), std::string(value.data(), value.size()));
}

std::string EncodeIds(const std::vector<RepositoryId>& ids) {
  std::string value;
  for (const RepositoryId& id : ids) absl::StrAppend(&value, id.bytes());
  return value;
}

absl::StatusOr<std::vector<RepositoryId>> DecodeIds(absl::string_view value) {
  std::vector<RepositoryId> ids;
  while (!value.empty()) {
    const auto id = RepositoryId::FromBytes(value.substr(0, RepositoryId::kBytes));
    if (!id.ok()) return Damaged("alternates");
    ids.push_back(*id);
    value.remove_prefix(RepositoryId::kBytes);
  }
  return ids;
}

absl::StatusOr<LinkRow> DecodeLinkRow(absl::string_view key, absl::string_view value) {
  constexpr size_t kPrefixBytes = 2 + RepositoryId::kBytes;
  if (key.size() != kPrefixBytes + RepositoryId::kBytes || (value != "L" && value != "D")) {
    return Damaged("link");
  }
  LinkRow row;
  REPOTXN_ASSIGN_OR_RETURN(row.member, RepositoryId::FromBytes(key.substr(kPrefixBytes)));
  row.member_is_removed = value == "D";
  return row;
}

absl::StatusOr<RemovedPackRow> DecodeRemovedPackKey(absl::string_view key) {
  if (!absl::ConsumePrefix(&key, kRemovedPackPrefix) || key.size() <= RepositoryId::kBytes) return Damaged("removed pack");
  RemovedPackRow row;
  REPOTXN_ASSIGN_OR_RETURN(row.id, RepositoryId::FromBytes(key.substr(0, RepositoryId::kBytes)));
  row.pack = std::string(key.substr(RepositoryId::kBytes));
  return row;
}

absl::StatusOr<RemovedRow> DecodeRemovedKey(absl::string_view key) {
  if (key.size() != 2 + 8 + RepositoryId::kBytes) return Damaged("removed repository");
  RemovedRow row;
  row.removed_at_ns = static_cast<int64_t>(LoadBigEndian(key.substr(2, 8)));
  REPOTXN_ASSIGN_OR_RETURN(row.id, RepositoryId::FromBytes(key.substr(10)));
  return row;
}

namespace {

// Collects the row changes of one entry. Two passes over the operations: what is given up, then what is taken.
class CatalogueBuilder {
 public:
  explicit CatalogueBuilder(absl::Time created_at) : now_ns_(absl::ToUnixNanos(created_at)) {}

  void GiveUp(const wal::Operation& operation) {
    if (const auto* remove = std::get_if<wal::RemoveRepository>(&operation)) {
      Remove(*remove);
    } else if (const auto* move = std::get_if<wal::SetPath>(&operation)) {
      if (!move->old_path.empty()) Erase(PathKey(move->old_path));
    } else if (const auto* group = std::get_if<wal::RemoveGroup>(&operation)) {
      Erase(PathKey(group->path));
    } else if (const auto* unlink = std::get_if<wal::UnlinkAlternate>(&operation)) {
      Erase(LinkKey(unlink->pool, unlink->member));
      PutAlternates(unlink->member, unlink->alternates);
    } else if (const auto* pack = std::get_if<wal::RemovePack>(&operation)) {
      Put(RemovedPackKey(pack->id, pack->name), "");
    } else if (const auto* key = std::get_if<wal::DeleteKey>(&operation)) {
      Erase(KeyOfKeySpace(key->partition, key->key));
    }
  }
  void Take(const wal::Operation& operation) {
    if (const auto* create = std::get_if<wal::CreateRepository>(&operation)) {
      Put(RepositoryKey(create->id),
          Encode(RepositoryRow{create->path, create->partition, create->format, 0}));
      Put(PathKey(create->path), Encode(PathRow{create->id}));
    } else if (const auto* group = std::get_if<wal::EnsureGroup>(&operation)) {
      Put(PathKey(group->path), Encode(PathRow{}));
    } else if (const auto* move = std::get_if<wal::SetPath>(&operation)) {
      Put(RepositoryKey(move->id),
          Encode(RepositoryRow{move->path, move->facts.partition, move->facts.format, 0}));
      Put(PathKey(move->path), Encode(PathRow{move->id}));
      if (!move->old_path.empty()) return;
      Erase(RemovedKey(move->facts.removed_at_ns, move->id));
      for (const RepositoryId& pool : move->facts.alternates) Put(LinkKey(pool, move->id), "L");
    } else if (const auto* link = std::get_if<wal::LinkAlternate>(&operation)) {
      // A deletion of the member in the same entry has written the row already.
      std::optional<std::string>& row = changes_[LinkKey(link->pool, link->member)];
      if (!row) row = "L";
      PutAlternates(link->member, link->alternates);
    } else if (const auto* key = std::get_if<wal::PutKey>(&operation)) {
      Put(KeyOfKeySpace(key->partition, key->key), key->value);
    } else if (const auto* derived = std::get_if<wal::ReplaceDerived>(&operation)) {
      // No inventory names the file, so nothing else would show that its copy in a bucket is out of date.
      changes_[RowOfBucketKey(UploadedKey(derived->id, derived->path))] = std::nullopt;
    }
  }

  void Put(std::string key, std::string value) { changes_[std::move(key)] = std::move(value); }
  // The changes, sorted by key.
  KeyChanges Finish() { return {std::make_move_iterator(changes_.begin()), std::make_move_iterator(changes_.end())}; }

 private:
  void Erase(std::string key) { changes_[std::move(key)] = std::nullopt; }
  void PutAlternates(const RepositoryId& id, const std::vector<RepositoryId>& alternates) {
    if (alternates.empty()) {
      Erase(AlternatesKey(id));
    } else {
      Put(AlternatesKey(id), EncodeIds(alternates));
    }
  }
  void Remove(const wal::RemoveRepository& op) {
    if (op.purge) {
      Erase(RepositoryKey(op.id));
      Erase(AlternatesKey(op.id));
      Erase(RemovedKey(op.facts.removed_at_ns, op.id));
      for (const RepositoryId& pool : op.facts.alternates) Erase(LinkKey(pool, op.id));
      return;
    }
    Erase(PathKey(op.path));
    Put(RepositoryKey(op.id),
        Encode(RepositoryRow{op.path, op.facts.partition, op.facts.format, now_ns_}));
    Put(RemovedKey(now_ns_, op.id), "");
    for (const RepositoryId& pool : op.facts.alternates) Put(LinkKey(pool, op.id), "D");
  }

  const int64_t now_ns_;
  std::map<std::string, std::optional<std::string>> changes_;
};

}  // namespace

KeyChanges ChangesBesideOutcome(const wal::Manifest& manifest) {
  static_assert(wal::kNoteFields == 9, "Turn the new field into rows, if it changes any.");
  CatalogueBuilder builder(manifest.created_at);
  for (const wal::Operation& operation : manifest.operations) builder.GiveUp(operation);
  for (const wal::Operation& operation : manifest.operations) builder.Take(operation);
  if (!manifest.request_id.empty()) {
    RequestRow row;
    if (!manifest.note.fences_request) row.committed = manifest.transaction_id;
    builder.Put(RequestKey(manifest.request_id), Encode(row));
  }
  return builder.Finish();
}

OutcomeRow OutcomeRowOf(const wal::Manifest& manifest) {
  return {manifest.created_at, manifest.transaction_id, manifest.request_id};
}

KeyChanges CatalogueChanges(const wal::Manifest& manifest) {
  KeyChanges all = ChangesBesideOutcome(manifest);
  // Its key sorts after those of all other rows.
  all.emplace_back(TransactionKey(manifest.transaction_id), Encode(OutcomeRowOf(manifest)));
  return all;
}

}  // namespace repotxn::txn
