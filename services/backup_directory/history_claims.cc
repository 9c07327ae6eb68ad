#include "services/backup_directory/history_claims.h"

#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "services/backup_directory/backup_format.h"
#include "storage/base/check.h"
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

bool HistoryClaims::IsEarlier(const Claimant& claimant) const {
  REPOTXN_DCHECK(!claims_.empty());
  const std::optional<HistoryClaim> first = FirstOf(claimant.incarnation);
  return first ? first < FirstOf(claims_.rbegin()->second) : !claimant.is_restored;
}

absl::Status HistoryClaims::Take(Directory* directory, const Claimant& claimant) {
  const StoreId& own = claimant.incarnation;
  if (!Includes(own) && !claimant.is_restored) REPOTXN_RETURN_IF_ERROR(Add(directory, {0, own}));
  return Add(directory, {NextNumber(), own});
}

absl::Status HistoryClaims::Yield(Directory* directory, const Claimant& claimant,
                                  const StoreId& holder) {
  if (Includes(claimant.incarnation)) return absl::OkStatus();
  if (!Includes(holder)) REPOTXN_RETURN_IF_ERROR(Add(directory, {0, holder}));
  const uint32_t number = claimant.is_restored ? NextNumber() : 0;
  // The holder's claim comes first, so that no crash leaves the claimant current.
  if (NextNumber() <= number + 1) REPOTXN_RETURN_IF_ERROR(Add(directory, {number + 1, holder}));
  return Add(directory, {number, claimant.incarnation});
}

absl::Status HistoryClaims::Add(Directory* directory, const HistoryClaim& claim) {
  REPOTXN_RETURN_IF_ERROR(directory->Mark(ClaimsDirectory() / ClaimName(claim)));
  claims_.insert(claim);
  return absl::OkStatus();
}

}  // namespace repotxn::txn::backup
