#include "services/shared/shared_row.h"

#include <algorithm>
#include <tuple>

#include "absl/strings/strip.h"
#include "storage/status_macros.h"
#include "txn/consumers.h"
#include "wal/format/byte_order.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::txn {
namespace {

constexpr uint32_t kSharedRowVersion = 1;
constexpr uint32_t kRowIsRemoved = 1, kRowIsDropped = 2, kRowHasLargeFiles = 4, kRowIsLeft = 8;
constexpr uint32_t kKnownRowFlags = kRowIsRemoved | kRowIsDropped | kRowHasLargeFiles | kRowIsLeft;
constexpr size_t kRowPositionOffset = 24;
constexpr size_t kRowReaderOffset = kRowPositionOffset + wal::kReplicaPositionBytes;
// A node that was away for longer brings back the consumers that were removed meanwhile.
constexpr absl::Duration kTombstoneLifetime = absl::Hours(30 * 24);

uint64_t GenerationAt(absl::Time time) {
  return static_cast<uint64_t>(std::max<int64_t>(0, absl::ToUnixMicros(time)));
}

}  // namespace

uint64_t NextGeneration(uint64_t previous, absl::Time now) {
  return std::max(previous + 1, GenerationAt(now));
}

SharedRow MergeSharedRows(const SharedRow& a, const SharedRow& b) {
  const auto age = [](const SharedRow& row) {
    return std::tie(row.generation, row.is_removed, row.position.lsn, row.is_dropped,
                    row.position.chain, row.large_files, row.is_left);
  };
  SharedRow merged = age(a) < age(b) ? b : a;
  if (a.generation != b.generation) return merged;
  const SharedRow& claim = std::tie(a.turn, a.reader) < std::tie(b.turn, b.reader) ? b : a;
  merged.turn = claim.turn;
  merged.reader = claim.reader;
  return merged;
}

bool IsExpiredTombstone(const SharedRow& row, absl::Time now) {
  return row.is_removed && row.generation <= GenerationAt(now - kTombstoneLifetime);
}

bool IsSharedKey(absl::string_view key) {
  if (absl::ConsumePrefix(&key, kSharedConsumerPrefix)) return CheckConsumerName(key).ok();
  return key == kSharedPauseKey;
}

std::string EncodeSharedRow(const SharedRow& row) {
  std::string out;
  wal::Append32(kSharedRowVersion, &out);
  wal::Append32((row.is_removed ? kRowIsRemoved : 0) | (row.is_dropped ? kRowIsDropped : 0) |
                    (row.large_files ? kRowHasLargeFiles : 0) | (row.is_left ? kRowIsLeft : 0),
                &out);
  wal::Append64(row.generation, &out);
  wal::Append64(row.turn, &out);
  return out + wal::EncodeReplicaPosition(row.position) + row.reader.text();
}

absl::StatusOr<SharedRow> DecodeSharedRow(absl::string_view bytes) {
  if (bytes.size() >= 4 && wal::Load32(bytes, 0) > kSharedRowVersion) {
    return absl::UnimplementedError("shared row was written by a newer version");
  }
  if (bytes.size() < kRowReaderOffset || wal::Load32(bytes, 0) != kSharedRowVersion ||
      (wal::Load32(bytes, 4) & ~kKnownRowFlags) != 0) {
    return absl::DataLossError("shared row is malformed");
  }
  const uint32_t flags = wal::Load32(bytes, 4);
  SharedRow row{.generation = wal::Load64(bytes, 8),
                .is_removed = (flags & kRowIsRemoved) != 0,
                .is_dropped = (flags & kRowIsDropped) != 0,
                .large_files = (flags & kRowHasLargeFiles) != 0,
                .is_left = (flags & kRowIsLeft) != 0,
                .turn = wal::Load64(bytes, 16)};
  REPOTXN_ASSIGN_OR_RETURN(row.position, wal::DecodeReplicaPosition(bytes.substr(
                                             kRowPositionOffset, wal::kReplicaPositionBytes)));
  if (bytes.size() == kRowReaderOffset) return row;
  const auto reader = wal::NodeName::Parse(bytes.substr(kRowReaderOffset));
  if (!reader.ok()) return absl::DataLossError("shared row has an invalid node name");
  row.reader = *reader;
  return row;
}

}  // namespace repotxn::txn
