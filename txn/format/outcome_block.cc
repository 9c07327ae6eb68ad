#include "txn/format/outcome_block.h"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/format/transaction_id.h"
#include "wal/format/byte_order.h"

namespace repotxn::txn {
namespace {

// The ids of a slot differ only in these bits of the last byte of their time, and in what follows.
constexpr uint8_t kWithinSlotMask = 31;
constexpr size_t kSharedIdBytes = kTransactionIdTimeBytes - 1;
constexpr size_t kRecordIdBytes = TransactionId::kBytes - kSharedIdBytes;
constexpr size_t kRecordLsnBytes = 4;
constexpr size_t kOutcomeRecordBytes = kRecordIdBytes + kRecordLsnBytes;
constexpr size_t kBlockTimeBytes = 8;
constexpr size_t kBlockLsnAt = kOutcomeBlockPrefix.size() + TransactionId::kBytes;

bool AreInOneSlot(const TransactionId& a, const TransactionId& b) {
  const auto differing =
      static_cast<uint8_t>(a.bytes()[kSharedIdBytes] ^ b.bytes()[kSharedIdBytes]);
  return differing <= kWithinSlotMask &&
         std::memcmp(a.bytes().data(), b.bytes().data(), kSharedIdBytes) == 0;
}

// Adds one block with as many of `outcomes` as fit, and returns their number.
size_t PutOutcomeBlock(absl::Span<const BlockedOutcome> outcomes, storage::MetadataBatch* batch) {
  const BlockedOutcome& first = outcomes.front();
  wal::Lsn lowest = first.lsn, highest = first.lsn;
  absl::Time newest = first.created_at;
  size_t count = 1;
  for (; count < std::min(outcomes.size(), kBlockOutcomesMax); ++count) {
    const BlockedOutcome& next = outcomes[count];
    REPOTXN_DCHECK(outcomes[count - 1].id <= next.id);
    const uint64_t span = std::max(highest, next.lsn).value() - std::min(lowest, next.lsn).value();
    if (!AreInOneSlot(first.id, next.id) || span > UINT32_MAX) break;
    lowest = std::min(lowest, next.lsn);
    highest = std::max(highest, next.lsn);
    newest = std::max(newest, next.created_at);
  }
  std::string key = FirstOutcomeBlockKey(outcomes[count - 1].id);
  wal::Append64(lowest.value(), &key);
  std::string value(kBlockTimeBytes + count * kOutcomeRecordBytes, '\0');
  wal::StoreLittle(static_cast<uint64_t>(absl::ToUnixNanos(newest)), kBlockTimeBytes, value.data());
  char* record = value.data() + kBlockTimeBytes;
  for (const BlockedOutcome& outcome : outcomes.first(count)) {
    std::memcpy(record, outcome.id.bytes().data() + kSharedIdBytes, kRecordIdBytes);
    wal::StoreLittle(outcome.lsn.value() - lowest.value(), kRecordLsnBytes,
                     record + kRecordIdBytes);
    record += kOutcomeRecordBytes;
  }
  batch->Add({.key = std::move(key), .value = std::move(value)});
  return count;
}

}  // namespace

void PutOutcomeBlocks(absl::Span<const BlockedOutcome> outcomes, storage::MetadataBatch* batch) {
  while (!outcomes.empty()) outcomes.remove_prefix(PutOutcomeBlock(outcomes, batch));
}

std::string FirstOutcomeBlockKey(const TransactionId& id) {
  return absl::StrCat(kOutcomeBlockPrefix, id.bytes());
}

std::string EndOfOutcomeSlot(const TransactionId& id) {
  std::string last =
      absl::StrCat(kOutcomeBlockPrefix, id.bytes().substr(0, kTransactionIdTimeBytes));
  last.back() = static_cast<char>(last.back() | kWithinSlotMask);
  return storage::PrefixEnd(last);
}

absl::StatusOr<OutcomeBlock> OutcomeBlock::Parse(absl::string_view key, absl::string_view value) {
  const auto damaged = [] {
    return absl::DataLossError("damaged row of the metadata store: block of outcomes");
  };
  if (key.size() != kBlockLsnAt + 8 || !absl::StartsWith(key, kOutcomeBlockPrefix) ||
      value.size() <= kBlockTimeBytes ||
      (value.size() - kBlockTimeBytes) % kOutcomeRecordBytes != 0) {
    return damaged();
  }
  OutcomeBlock block;
  REPOTXN_ASSIGN_OR_RETURN(
      block.highest_id_,
      TransactionId::FromBytes(key.substr(kOutcomeBlockPrefix.size(), TransactionId::kBytes)));
  block.lowest_lsn_ = wal::Lsn(wal::Load64(key, kBlockLsnAt));
  block.newest_time_ = absl::FromUnixNanos(static_cast<int64_t>(wal::Load64(value, 0)));
  block.records_ = value.substr(kBlockTimeBytes);
  // The LSN zero would pass for a commit without changes.
  if (block.lowest_lsn_ == wal::Lsn::Zero() ||
      block.lowest_lsn_.value() > UINT64_MAX - UINT32_MAX ||
      value.substr(value.size() - kOutcomeRecordBytes, kRecordIdBytes) !=
          block.highest_id_.bytes().substr(kSharedIdBytes)) {
    return damaged();
  }
  return block;
}

size_t OutcomeBlock::size() const { return records_.size() / kOutcomeRecordBytes; }

std::optional<wal::Lsn> OutcomeBlock::Find(const TransactionId& id) const {
  if (!AreInOneSlot(id, highest_id_)) return std::nullopt;
  const absl::string_view wanted = id.bytes().substr(kSharedIdBytes);
  for (size_t low = 0, high = size(); low < high;) {
    const size_t middle = low + (high - low) / 2;
    const size_t at = middle * kOutcomeRecordBytes;
    const int order = records_.substr(at, kRecordIdBytes).compare(wanted);
    if (order == 0)
      return wal::Lsn(lowest_lsn_.value() + wal::Load32(records_, at + kRecordIdBytes));
    if (order < 0) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return std::nullopt;
}

}  // namespace repotxn::txn
