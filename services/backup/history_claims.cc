#include "services/backup/history_claims.h"

#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/backup/backup_format.h"
#include "storage/status_macros.h"

namespace repotxn::txn::backup {
namespace {

// Keeps the next number from overflowing.
constexpr uint32_t kClaimNumberMax = uint32_t{1} << 31;

std::string ClaimName(const HistoryClaim& claim) {
  return absl::StrCat(claim.first, "-", claim.second.ToHex());
}

}  // namespace

std::optional<HistoryClaim> ParseClaimName(absl::string_view name) {
  const std::pair<absl::string_view, absl::string_view> parts = absl::StrSplit(name, '-');
  const absl::StatusOr<StoreId> incarnation = StoreId::FromHex(parts.second);
  uint32_t number = 0;
  if (!incarnation.ok() || !absl::SimpleAtoi(parts.first, &number) || number > kClaimNumberMax) {
    return std::nullopt;
  }
  const HistoryClaim claim(number, *incarnation);
  return ClaimName(claim) == name ? std::optional(claim) : std::nullopt;
}

absl::StatusOr<HistoryClaims> HistoryClaims::Load(Directory* directory) {
  HistoryClaims loaded;
  REPOTXN_ASSIGN_OR_RETURN(const auto names, directory->List(ClaimsDirectory(), ""));
  for (const std::string& name : names) {
    if (const auto claim = ParseClaimName(name)) loaded.claims_.insert(*claim);
  }
  return loaded;
}

std::optional<StoreId> HistoryClaims::current() const {
  if (claims_.empty()) return std::nullopt;
  return claims_.rbegin()->second;
}

std::optional<HistoryClaim> HistoryClaims::FirstOf(const StoreId& incarnation) const {
  for (const HistoryClaim& claim : claims_) {
    if (claim.second == incarnation) return claim;
  }
  return std::nullopt;
}

absl::Status HistoryClaims::Renew(Directory* directory, const Claimant& claimant) {
  const StoreId& own = claimant.incarnation;
  if (current() == own) return absl::OkStatus();
  const uint32_t next = claims_.empty() ? 1 : claims_.rbegin()->first + 1;
  if (!Includes(own)) {
    if (!claimant.is_restored) REPOTXN_RETURN_IF_ERROR(Add(directory, {0, own}));
  } else if (!claimant.insists && FirstOf(claims_.rbegin()->second) < FirstOf(own)) {
    return absl::OkStatus();
  }
  return Add(directory, {next, own});
}

absl::Status HistoryClaims::Add(Directory* directory, const HistoryClaim& claim) {
  REPOTXN_RETURN_IF_ERROR(directory->Mark(ClaimsDirectory() / ClaimName(claim)));
  claims_.insert(claim);
  return absl::OkStatus();
}

}  // namespace repotxn::txn::backup
