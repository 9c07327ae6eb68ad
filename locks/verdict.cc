#include "locks/verdict.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "locks/check_result.h"
#include "storage/base/check.h"
#include "storage/base/status_payload.h"

namespace repotxn::locks {
namespace {

constexpr size_t kPayloadFields = 5;

std::vector<storage::StatusField> Encode(const ConflictDetail& detail) {
  return {{"rule", absl::StrCat(static_cast<int>(detail.rule))},
          {"snapshot_lsn", absl::StrCat(detail.snapshot_lsn.value())},
          {"conflicting_lsn", absl::StrCat(detail.conflicting_lsn.value())},
          {"conflicting_transaction", detail.conflicting_transaction.ToHex()},
          {"key", detail.key}};
}

std::optional<ConflictDetail> Decode(const std::vector<std::string>& fields) {
  if (fields.size() != kPayloadFields) return std::nullopt;
  uint32_t rule = 0;
  uint64_t snapshot_lsn = 0;
  uint64_t conflicting_lsn = 0;
  if (!absl::SimpleAtoi(fields[0], &rule) || !absl::SimpleAtoi(fields[1], &snapshot_lsn) ||
      !absl::SimpleAtoi(fields[2], &conflicting_lsn)) {
    return std::nullopt;
  }
  if (rule == 0 || rule > static_cast<uint32_t>(ConflictRule::kObjectUsed)) return std::nullopt;
  const auto transaction = TransactionId::FromHex(fields[3]);
  if (!transaction.ok()) return std::nullopt;
  ConflictDetail detail;
  detail.rule = static_cast<ConflictRule>(rule);
  detail.snapshot_lsn = wal::Lsn(snapshot_lsn);
  detail.conflicting_lsn = wal::Lsn(conflicting_lsn);
  detail.conflicting_transaction = *transaction;
  detail.key.assign(fields[4].data(), fields[4].size());
  return detail;
}

}  // namespace

absl::string_view ConflictRuleText(ConflictRule rule) {
  switch (rule) {
    case ConflictRule::kNone:
      break;
    case ConflictRule::kTooOld:
      return "snapshot is older than the conflict history";
    case ConflictRule::kEntryWritten:
      return "path was written after the snapshot";
    case ConflictRule::kChildrenWritten:
      return "listed directory changed after the snapshot";
    case ConflictRule::kSubtreeWritten:
      return "subtree changed after the snapshot";
    case ConflictRule::kAncestorRemoved:
      return "something above the path was removed or replaced after the snapshot";
    case ConflictRule::kRefWritten:
      return "ref was written after the snapshot";
    case ConflictRule::kRefPrefixWritten:
      return "refs under the prefix were written after the snapshot";
    case ConflictRule::kRefAbove:
      return "a ref that is a directory of the new name was created after the snapshot";
    case ConflictRule::kRefBelow:
      return "a ref below the new name was created after the snapshot";
    case ConflictRule::kKeyWritten:
      return "key was written after the snapshot";
    case ConflictRule::kKeyRangeWritten:
      return "keys in the range were written after the snapshot";
    case ConflictRule::kLinkWritten:
      return "link between repositories was written after the snapshot";
    case ConflictRule::kRequestUsed:
      return "request id was used after the snapshot";
    case ConflictRule::kObjectRemoved:
      return "an object was removed concurrently";
    case ConflictRule::kObjectUsed:
      return "an object that would be removed is referenced again";
  }
  return "no conflict";
}

std::string ConflictDetail::ToString() const {
  std::string text(rule_text());
  if (!key.empty()) absl::StrAppend(&text, " (", key, ")");
  if (!conflicting_transaction.IsZero()) absl::StrAppend(&text, " by transaction ", conflicting_transaction.ToHex());
  return absl::StrCat(text, " at LSN ", conflicting_lsn.value(), ", after LSN ", snapshot_lsn.value());
}

ConflictDetail DetailOf(const CheckResult& result, const Footprint& footprint) {
  ConflictDetail detail;
  detail.rule = result.rule;
  detail.snapshot_lsn = result.snapshot_lsn;
  detail.conflicting_lsn = result.conflicting_lsn;
  detail.conflicting_transaction = result.conflicting_transaction;
  if (result.verdict == Verdict::kConflict &&
      REPOTXN_ALWAYS(result.lock_index < footprint.locks().size())) {
    detail.key = footprint.locks()[result.lock_index].key.ToString();
  }
  return detail;
}

absl::Status ToStatus(const CheckResult& result, const Footprint& footprint) {
  if (result.ok()) return absl::OkStatus();
  return ToStatus(DetailOf(result, footprint));
}

absl::Status ToStatus(const ConflictDetail& detail) {
  return storage::WithFields(absl::AbortedError(detail.rule_text()), kConflictPayloadUrl, Encode(detail));
}

std::optional<ConflictDetail> ConflictDetailOf(const absl::Status& status) {
  std::vector<std::string> values;
  for (const auto& field : storage::FieldsOf(status, kConflictPayloadUrl)) values.push_back(field.value);
  return Decode(values);
}

}  // namespace repotxn::locks
