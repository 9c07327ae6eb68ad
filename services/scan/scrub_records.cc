#include "services/scan/scrub_records.h"

#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "services/scan/stored_damage.h"
#include "storage/status_macros.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kScrubVerifiedPrefix = "scrub/v/";
constexpr absl::string_view kScrubDamagePrefix = "scrub/d/";
constexpr absl::string_view kScrubCursorKey = "scrub/cursor";
constexpr absl::string_view kScrubPassKey = "scrub/pass";

std::string VerifiedKey(const RepositoryId& id) {
  return absl::StrCat(kScrubVerifiedPrefix, id.bytes());
}

}  // namespace

std::optional<absl::Time> ScrubRecords::GetTime(absl::string_view key) {
  int64_t seconds = 0;
  if (!absl::SimpleAtoi(metadata_->Get(key).value_or(""), &seconds)) return std::nullopt;
  return absl::FromUnixSeconds(seconds);
}

absl::Status ScrubRecords::Put(absl::string_view key, absl::string_view value) {
  storage::MetadataBatch batch;
  batch.Put(key, value);
  return metadata_->Write(batch, storage::MetadataSync::kUnsynced);
}

std::optional<absl::Time> ScrubRecords::VerifiedAt(const RepositoryId& id) {
  return GetTime(VerifiedKey(id));
}

absl::Status ScrubRecords::SetVerifiedAt(const RepositoryId& id, absl::Time time) {
  return Put(VerifiedKey(id), absl::StrCat(absl::ToUnixSeconds(time)));
}

absl::StatusOr<ScrubRecords::DamageMap> ScrubRecords::LoadDamage() {
  DamageMap all;
  const auto visit = [&](absl::string_view key, absl::string_view value) {
    auto damage = ParseStoredDamage(value);
    const auto id = RepositoryId::FromBytes(key.substr(kScrubDamagePrefix.size()));
    if (id.ok() && damage.ok() && !damage->empty()) all.emplace(*id, *std::move(damage));
    return true;
  };
  REPOTXN_RETURN_IF_ERROR(
      metadata_->Scan(kScrubDamagePrefix, storage::PrefixEnd(kScrubDamagePrefix), visit));
  return all;
}

absl::Status ScrubRecords::SetDamage(const RepositoryId& id,
                                     const std::vector<FileDamage>& damage) {
  const std::string key = absl::StrCat(kScrubDamagePrefix, id.bytes());
  storage::MetadataBatch batch;
  if (damage.empty()) {
    batch.Delete(key);
  } else {
    batch.Put(key, EncodeStoredDamage(damage));
  }
  return metadata_->Write(batch, storage::MetadataSync::kSynced);
}

RepositoryId ScrubRecords::Cursor() {
  return RepositoryId::FromBytes(metadata_->Get(kScrubCursorKey).value_or(""))
      .value_or(RepositoryId());
}

absl::Status ScrubRecords::SetCursor(const RepositoryId& id) {
  return Put(kScrubCursorKey, id.bytes());
}

std::optional<absl::Time> ScrubRecords::PassCompletedAt() { return GetTime(kScrubPassKey); }

absl::Status ScrubRecords::SetPassCompletedAt(absl::Time time) {
  return Put(kScrubPassKey, absl::StrCat(absl::ToUnixSeconds(time)));
}

absl::Status ScrubRecords::ForgetBetween(const RepositoryId& id,
                                         const std::optional<RepositoryId>& next) {
  storage::MetadataBatch batch;
  const std::string end = next ? VerifiedKey(*next) : storage::PrefixEnd(kScrubVerifiedPrefix);
  REPOTXN_RETURN_IF_ERROR(
      metadata_->Scan(VerifiedKey(id) + '\0', end, [&](absl::string_view key, absl::string_view) {
        batch.Delete(key);
        return true;
      }));
  return batch.empty() ? absl::OkStatus()
                       : metadata_->Write(batch, storage::MetadataSync::kUnsynced);
}

}  // namespace repotxn::txn
