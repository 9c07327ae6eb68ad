#include "wal/replicated/replica_rows.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "wal/format/byte_order.h"

namespace repotxn::wal {
namespace {

constexpr uint32_t kLevel = 1;
constexpr size_t kNameBytes = NodeName::kBytesMax;
constexpr size_t kRecordHeadBytes = 40;
constexpr size_t kRecordBytes = kRecordHeadBytes + kNameBytes * (1 + kReplicasMax);
constexpr size_t kHeadBytes = 40;
constexpr size_t kLogHeadBytes = 16;
static_assert(kRecordBytes == 296);

void AppendName(const NodeName& name, std::string* out) {
  out->append(name.text());
  out->append(kNameBytes - name.text().size(), '\0');
}

absl::Status Damage(absl::string_view what) {
  return absl::DataLossError(absl::StrCat("etcd: damaged sequencer row: ", what));
}

// Padded with zeros; only zeros: no node.
absl::StatusOr<NodeName> NameAt(absl::string_view bytes, size_t offset) {
  const absl::string_view field = bytes.substr(offset, kNameBytes);
  const size_t size = std::min(field.find('\0'), field.size());
  if (!IsZeroFilled(field, size, kNameBytes)) return Damage("node name");
  if (size == 0) return NodeName();
  auto name = NodeName::Parse(field.substr(0, size));
  if (!name.ok()) return Damage("node name");
  return name;
}

absl::Status CheckLevel(absl::string_view bytes, size_t size_min, absl::string_view what) {
  if (bytes.size() < 4) return Damage(what);
  if (Load32(bytes, 0) > kLevel) {
    return absl::UnimplementedError(
        "the etcd sequencer row has a newer format level: written by a newer version");
  }
  if (Load32(bytes, 0) != kLevel || bytes.size() < size_min) return Damage(what);
  return absl::OkStatus();
}

}  // namespace

bool ReplicaRecord::HasReplica(const NodeName& node) const {
  return std::binary_search(replicas.begin(), replicas.end(), node);
}

bool ReplicaRecord::IsDrained(const NodeName& node) const {
  return std::binary_search(drained.begin(), drained.end(), node);
}

ReplicaKeys::ReplicaKeys(const StoreId& store) : prefix_(absl::StrCat("/repotxn/", store.ToHex(), "/")) {}

std::string ReplicaKeys::log(Lsn lsn) const { return absl::StrFormat("%slog/%016x", prefix_, lsn.value()); }

std::string EncodeRecord(const ReplicaRecord& record) {
  REPOTXN_DCHECK(record.replicas.size() <= kReplicasMax);
  REPOTXN_DCHECK(std::is_sorted(record.replicas.begin(), record.replicas.end()));
  std::string bytes;
  bytes.reserve(kRecordBytes);
  Append32(kLevel, &bytes);
  Append32(static_cast<uint32_t>(record.replicas.size()), &bytes);
  Append64(record.configuration, &bytes);
  Append64(record.epoch, &bytes);
  uint32_t drained = 0;
  for (size_t i = 0; i < record.replicas.size(); ++i) drained |= uint32_t{record.IsDrained(record.replicas[i])} << i;
  Append32(drained, &bytes);
  bytes.append(kRecordHeadBytes - bytes.size(), '\0');
  AppendName(record.owner, &bytes);
  for (const NodeName& replica : record.replicas) AppendName(replica, &bytes);
  bytes.append(kRecordBytes - bytes.size(), '\0');
  return bytes;
}

absl::StatusOr<ReplicaRecord> DecodeRecord(absl::string_view bytes) {
  REPOTXN_RETURN_IF_ERROR(CheckLevel(bytes, kRecordBytes, "record"));
  ReplicaRecord record;
  const size_t count = Load32(bytes, 4);
  if (bytes.size() != kRecordBytes || count == 0 || count > kReplicasMax) return Damage("record");
  record.configuration = Load64(bytes, 8);
  record.epoch = Load64(bytes, 16);
  const uint32_t drained = Load32(bytes, 24);
  REPOTXN_ASSIGN_OR_RETURN(record.owner, NameAt(bytes, kRecordHeadBytes));
  for (size_t i = 0; i < count; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(NodeName name, NameAt(bytes, kRecordHeadBytes + kNameBytes * (1 + i)));
    if (name.IsNone() || (!record.replicas.empty() && record.replicas.back() >= name)) return Damage("replicas");
    if ((drained >> i & 1) != 0) record.drained.push_back(name);
    record.replicas.push_back(std::move(name));
  }
  if (!record.owner.IsNone() && !record.HasReplica(record.owner)) return Damage("owner");
  // One encoding for each value: whoever compares bytes must not miss.
  if (EncodeRecord(record) != bytes) return Damage("record");
  return record;
}

std::string EncodeHead(const LogHead& head) {
  std::string bytes;
  Append32(kLevel, &bytes);
  Append32(0, &bytes);
  Append64(head.position.lsn.value(), &bytes);
  Append64(head.epoch, &bytes);
  AppendBytes(head.position.chain.view(), &bytes);
  REPOTXN_DCHECK(bytes.size() == kHeadBytes);
  return bytes;
}

absl::StatusOr<LogHead> DecodeHead(absl::string_view bytes) {
  REPOTXN_RETURN_IF_ERROR(CheckLevel(bytes, kHeadBytes, "head"));
  if (bytes.size() != kHeadBytes || Load32(bytes, 4) != 0) return Damage("head");
  LogHead head;
  head.position.lsn = Lsn(Load64(bytes, 8));
  head.epoch = Load64(bytes, 16);
  REPOTXN_ASSIGN_OR_RETURN(head.position.chain, ChainChecksum::FromBytes(bytes.substr(24)));
  return head;
}

std::string EncodeReplicaPosition(const LogPosition& position) {
  std::string bytes;
  Append32(kLevel, &bytes);
  Append32(0, &bytes);
  Append64(position.lsn.value(), &bytes);
  AppendBytes(position.chain.view(), &bytes);
  REPOTXN_DCHECK(bytes.size() == kReplicaPositionBytes);
  return bytes;
}

absl::StatusOr<LogPosition> DecodeReplicaPosition(absl::string_view bytes) {
  REPOTXN_RETURN_IF_ERROR(CheckLevel(bytes, kReplicaPositionBytes, "position"));
  if (bytes.size() != kReplicaPositionBytes || Load32(bytes, 4) != 0) return Damage("position");
  LogPosition position;
  position.lsn = Lsn(Load64(bytes, 8));
  REPOTXN_ASSIGN_OR_RETURN(position.chain, ChainChecksum::FromBytes(bytes.substr(16)));
  return position;
}

namespace {

std::string LogRowHead(uint64_t configuration, const std::vector<NodeName>& holders, size_t entry_bytes) {
  REPOTXN_DCHECK(holders.size() <= kReplicasMax);
  std::string bytes;
  bytes.reserve(kLogHeadBytes + kNameBytes * holders.size() + entry_bytes);
  Append32(kLevel, &bytes);
  Append32(static_cast<uint32_t>(holders.size()), &bytes);
  Append64(configuration, &bytes);
  for (const NodeName& holder : holders) AppendName(holder, &bytes);
  return bytes;
}

}  // namespace

std::string EncodeLogRow(const LogRow& row) {
  return LogRowHead(row.configuration, row.holders, row.entry.size()) + row.entry;
}

std::string EncodeLogRow(uint64_t configuration, const std::vector<NodeName>& holders, const SealedEntry& entry) {
  std::string bytes = LogRowHead(configuration, holders, static_cast<size_t>(entry.size()));
  bytes.append(entry.header.data(), entry.header.size());
  bytes.append(entry.body);
  bytes.append(entry.dropped);
  return bytes;
}

absl::StatusOr<LogRow> DecodeLogRow(absl::string_view bytes) {
  REPOTXN_RETURN_IF_ERROR(CheckLevel(bytes, kLogHeadBytes, "log"));
  const size_t count = Load32(bytes, 4);
  if (count > kReplicasMax || bytes.size() < kLogHeadBytes + kNameBytes * count) return Damage("log");
  LogRow row;
  row.configuration = Load64(bytes, 8);
  for (size_t i = 0; i < count; ++i) {
    REPOTXN_ASSIGN_OR_RETURN(NodeName name, NameAt(bytes, kLogHeadBytes + kNameBytes * i));
    if (name.IsNone()) return Damage("payload holder");
    row.holders.push_back(std::move(name));
  }
  const absl::string_view entry = bytes.substr(kLogHeadBytes + kNameBytes * count);
  row.entry.assign(entry.data(), entry.size());
  return row;
}

absl::StatusOr<EntryHeader> HeaderOfRow(const LogRow& row) {
  const absl::string_view bytes(row.entry.data(), row.entry.size());
  return DecodeEntryHeader(bytes.substr(0, static_cast<size_t>(kEntryHeaderBytes)));
}

absl::StatusOr<SealedEntry> EntryOfRow(const LogRow& row, const LogPosition& previous) {
  const absl::string_view bytes(row.entry.data(), row.entry.size());
  if (bytes.size() < static_cast<size_t>(kEntryHeaderBytes)) return Damage("entry");
  const absl::string_view head = bytes.substr(0, static_cast<size_t>(kEntryHeaderBytes));
  const absl::string_view parts = bytes.substr(static_cast<size_t>(kEntryHeaderBytes));
  REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header, DecodeEntryHeader(head));
  if (parts.size() != size_t{header.body_bytes} + header.dropped_bytes || !PartsMatch(header, parts)) {
    return Damage("entry");
  }
  if (header.lsn != previous.lsn.Next() || ContinueChain(previous.chain, head) != header.chain) {
    return absl::DataLossError("the etcd sequencer entry does not continue this node's log");
  }
  SealedEntry entry;
  entry.lsn = header.lsn;
  entry.epoch = header.epoch;
  entry.transaction_id = header.transaction_id;
  entry.body.assign(parts.data(), header.body_bytes);
  entry.dropped.assign(parts.data() + header.body_bytes, header.dropped_bytes);
  entry.chain = header.chain;
  std::memcpy(entry.header.data(), head.data(), head.size());
  return entry;
}

}  // namespace repotxn::wal
