#include "txn/history/history_row.h"

#include <algorithm>
#include <limits>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/types/span.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"
#include "wal/format/note_fields.h"

namespace repotxn::txn {
namespace {

constexpr char kHistoryVersion = 1;
constexpr size_t kHistoryActorBytesMax = 256;
constexpr uint32_t kHistoryMarkerIndex = std::numeric_limits<uint32_t>::max();
// Offsets in a record.
constexpr size_t kHistoryLsnAt = 4;
constexpr size_t kHistoryFirstAt = 21;
constexpr size_t kHistoryCountAt = 25;
constexpr size_t kHistoryFixedBytes = 29;

absl::Status DamagedHistory() {
  return absl::DataLossError("a row of the ref history is damaged or has an unknown version");
}

// Reads fields in turn. Past the end it returns empty ones and stops being ok().
class HistoryReader {
 public:
  explicit HistoryReader(absl::string_view bytes) : rest_(bytes) {}

  bool ok() const { return ok_; }
  absl::string_view rest() const { return rest_; }

  absl::string_view Bytes(size_t size) {
    ok_ = ok_ && size <= rest_.size();
    const absl::string_view bytes = rest_.substr(0, ok_ ? size : 0);
    rest_.remove_prefix(bytes.size());
    return bytes;
  }
  uint64_t Number(size_t size) {
    const absl::string_view bytes = Bytes(size);
    return wal::LoadLittle(bytes, 0, bytes.size());
  }
  absl::string_view String() { return Bytes(Number(2)); }
  absl::Time Time() { return absl::FromUnixMicros(static_cast<int64_t>(Number(8))); }
  template <typename Enum>
  Enum Kind(Enum last) {
    const uint64_t kind = Number(1);
    ok_ = ok_ && kind <= static_cast<uint64_t>(last);
    return ok_ ? static_cast<Enum>(kind) : last;
  }
  HistoryValue Value() {
    const auto kind = Kind(wal::LoggedRefValue::Kind::kSymbolic);
    return {kind, String()};
  }

 private:
  absl::string_view rest_;
  bool ok_ = true;
};

// Fills a buffer whose size was computed before.
class HistoryWriter {
 public:
  explicit HistoryWriter(char* out) : out_(out) {}

  const char* end() const { return out_; }
  void Number(uint64_t value, size_t size) {
    wal::StoreLittle(value, size, out_);
    out_ += size;
  }
  void Bytes(absl::string_view bytes) { out_ = std::copy(bytes.begin(), bytes.end(), out_); }
  void String(absl::string_view bytes) {
    REPOTXN_DCHECK(bytes.size() <= std::numeric_limits<uint16_t>::max());
    Number(bytes.size(), 2);
    Bytes(bytes);
  }
  void Value(const wal::LoggedRefValue& value) {
    Number(static_cast<uint64_t>(value.kind), 1);
    String(value.bytes);
  }

 private:
  char* out_;
};

size_t HistoryBytesOf(const wal::RefChange& change) {
  return 8 + change.name.size() + change.old_value.bytes.size() + change.new_value.bytes.size();
}

// Appends `id` and a record with the kind, time, index, actor and origin of `head`.
void AppendHistoryRecord(const RepositoryId& id, const HistoryRecord& head,
                         absl::Span<const wal::RefChange> changes, std::string* out) {
  size_t size = kHistoryFixedBytes + 4 + head.actor.size() + head.origin.size();
  for (const wal::RefChange& change : changes) size += HistoryBytesOf(change);
  const size_t start = out->size();
  out->resize(start + RepositoryId::kBytes + size);
  HistoryWriter writer(out->data() + start);
  writer.Bytes(id.bytes());
  writer.Number(size - 4, 4);
  writer.Number(0, 8);
  writer.Number(static_cast<uint64_t>(head.kind), 1);
  writer.Number(static_cast<uint64_t>(absl::ToUnixMicros(head.time)), 8);
  writer.Number(head.is_marker() ? kHistoryMarkerIndex : head.first, 4);
  writer.Number(changes.size(), 4);
  writer.String(head.actor);
  writer.String(head.origin);
  for (const wal::RefChange& change : changes) {
    writer.String(change.name);
    writer.Value(change.old_value);
    writer.Value(change.new_value);
  }
  REPOTXN_DCHECK(writer.end() == out->data() + out->size());
}

// Appends the changes of one repository. The last ones go first, because rows are read backwards.
void AppendHistoryChanges(HistoryRecord head, absl::Span<const wal::RefChange> changes,
                          std::string* out) {
  for (size_t end = changes.size(); end > 0; end = head.first) {
    size_t first = end;
    for (size_t bytes = 0; first > 0 && bytes < kHistoryRowBytes;) {
      bytes += HistoryBytesOf(changes[--first]);
    }
    head.first = static_cast<uint32_t>(first);
    AppendHistoryRecord(changes.front().id, head, changes.subspan(first, end - first), out);
  }
}

absl::StatusOr<refs::RefValue> ParseHistoryValue(const HistoryValue& value) {
  return refs::RefValue::FromLogged({value.kind, std::string(value.bytes), ""});
}

}  // namespace

std::string EncodeHistoryCoverage(const HistoryCoverage& coverage) {
  std::string value(1, kHistoryVersion);
  wal::Append64(coverage.since.value(), &value);
  wal::Append64(static_cast<uint64_t>(absl::ToUnixMicros(coverage.since_time)), &value);
  wal::Append64(coverage.through.value(), &value);
  return value;
}

absl::StatusOr<HistoryCoverage> DecodeHistoryCoverage(absl::string_view value) {
  HistoryReader reader(value);
  if (reader.Number(1) != kHistoryVersion) return DamagedHistory();
  HistoryCoverage coverage;
  coverage.since = wal::Lsn(reader.Number(8));
  coverage.since_time = reader.Time();
  coverage.through = wal::Lsn(reader.Number(8));
  if (!reader.ok() || !reader.rest().empty() || coverage.since > coverage.through)
    return DamagedHistory();
  return coverage;
}

std::string HistoryPrefixOf(const RepositoryId& id) {
  return absl::StrCat(kHistoryRowPrefix, id.bytes());
}

std::string HistoryKeyAt(const RepositoryId& id, const RefLogCursor& place) {
  std::string reversed;
  wal::Append32(place.index, &reversed);
  wal::Append64(~place.lsn.value(), &reversed);
  return HistoryPrefixOf(id).append(reversed.rbegin(), reversed.rend());
}

absl::StatusOr<RepositoryId> RepositoryOfHistoryKey(absl::string_view key) {
  if (!absl::ConsumePrefix(&key, kHistoryRowPrefix) || key.size() != RepositoryId::kBytes + 12)
    return DamagedHistory();
  return RepositoryId::FromBytes(key.substr(0, RepositoryId::kBytes));
}

std::string EncodeEntryHistory(const wal::Manifest& manifest) {
  static_assert(wal::kNoteFields == 9, "Decide whether the ref history shows the new field.");
  std::string encoded;
  HistoryRecord head;
  head.time = manifest.created_at;
  head.kind = HistoryRecord::Kind::kCreated;
  for (const wal::Operation& operation : manifest.operations) {
    if (const auto* const created = std::get_if<wal::CreateRepository>(&operation))
      AppendHistoryRecord(created->id, head, {}, &encoded);
  }
  head.kind = HistoryRecord::Kind::kChanges;
  head.actor = absl::string_view(manifest.note.actor).substr(0, kHistoryActorBytesMax);
  head.origin = absl::string_view(manifest.note.origin).substr(0, kHistoryActorBytesMax);
  // A manifest lists the changes of each repository together, by name.
  for (absl::Span<const wal::RefChange> rest = manifest.note.ref_changes; !rest.empty();) {
    size_t count = 1;
    while (count < rest.size() && rest[count].id == rest.front().id) ++count;
    AppendHistoryChanges(head, rest.first(count), &encoded);
    rest.remove_prefix(count);
  }
  return encoded;
}

void SplitEntryHistory(absl::string_view encoded,
                       absl::FunctionRef<void(const RepositoryId&, absl::string_view)> visit) {
  while (!encoded.empty()) {
    const size_t size = 4 + size_t{wal::Load32(encoded, RepositoryId::kBytes)};
    const auto id = RepositoryId::FromBytes(encoded.substr(0, RepositoryId::kBytes));
    visit(*id, encoded.substr(RepositoryId::kBytes, size));
    encoded.remove_prefix(RepositoryId::kBytes + size);
  }
}

void HistoryRow::Append(const RepositoryId& id, wal::Lsn lsn, absl::string_view record) {
  if (value.empty()) {
    const uint32_t end =
        wal::Load32(record, kHistoryFirstAt) + wal::Load32(record, kHistoryCountAt);
    key = HistoryKeyAt(id, {lsn, end});
    value.push_back(kHistoryVersion);
  }
  const size_t start = value.size();
  wal::AppendBytes(record, &value);
  wal::StoreLittle(lsn.value(), 8, &value[start + kHistoryLsnAt]);
}

HistoryRow ExpiredHistoryRow(const RepositoryId& id, wal::Lsn lsn, absl::Time time) {
  HistoryRecord marker;
  marker.kind = HistoryRecord::Kind::kExpired;
  marker.time = time;
  std::string encoded;
  AppendHistoryRecord(id, marker, {}, &encoded);
  HistoryRow row;
  row.Append(id, lsn, absl::string_view(encoded).substr(RepositoryId::kBytes));
  return row;
}

absl::StatusOr<std::vector<HistoryRecord>> DecodeHistoryRow(absl::string_view value) {
  HistoryReader row(value);
  if (row.Number(1) != kHistoryVersion) return DamagedHistory();
  std::vector<HistoryRecord> records;
  do {
    HistoryReader reader(row.Bytes(row.Number(4)));
    HistoryRecord& record = records.emplace_back();
    record.lsn = wal::Lsn(reader.Number(8));
    record.kind = reader.Kind(HistoryRecord::Kind::kExpired);
    record.time = reader.Time();
    record.first = static_cast<uint32_t>(reader.Number(4));
    record.count = static_cast<uint32_t>(reader.Number(4));
    record.actor = reader.String();
    record.origin = reader.String();
    record.changes = reader.rest();
    if (!reader.ok() || record.is_marker() != (record.count == 0) ||
        record.count > kHistoryMarkerIndex - record.first) {
      return DamagedHistory();
    }
  } while (!row.rest().empty());
  std::reverse(records.begin(), records.end());
  return records;
}

absl::StatusOr<std::vector<HistoryChange>> DecodeHistoryChanges(const HistoryRecord& record) {
  std::vector<HistoryChange> changes;
  HistoryReader reader(record.changes);
  while (reader.ok() && !reader.rest().empty()) {
    HistoryChange& change = changes.emplace_back();
    change.name = reader.String();
    change.old_value = reader.Value();
    change.new_value = reader.Value();
  }
  if (!reader.ok() || changes.size() != record.count) return DamagedHistory();
  return changes;
}

absl::StatusOr<RefTransition> ParseHistoryChange(const HistoryChange& change) {
  auto name = refs::RefName::Parse(change.name);
  if (!name.ok()) return DamagedHistory();
  REPOTXN_ASSIGN_OR_RETURN(refs::RefValue old_value, ParseHistoryValue(change.old_value));
  REPOTXN_ASSIGN_OR_RETURN(refs::RefValue new_value, ParseHistoryValue(change.new_value));
  return RefTransition{*std::move(name), std::move(old_value), std::move(new_value)};
}

}  // namespace repotxn::txn
