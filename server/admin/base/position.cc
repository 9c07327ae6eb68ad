#include "server/admin/base/position.h"

#include <cstdint>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace repotxn::admin {

std::string PositionText(const StoreId& incarnation, wal::Lsn lsn) {
  return absl::StrCat(incarnation.ToHex(), ".", lsn.value());
}

absl::StatusOr<wal::Lsn> ParsePosition(absl::string_view text, const StoreId& incarnation) {
  const size_t dot = text.find('.');
  uint64_t lsn = 0;
  const auto named = StoreId::FromHex(text.substr(0, dot));
  if (dot == absl::string_view::npos || !named.ok() || !absl::SimpleAtoi(text.substr(dot + 1), &lsn)) {
    return absl::InvalidArgumentError("invalid position: expected <incarnation>.<lsn>");
  }
  if (*named != incarnation) {
    return absl::FailedPreconditionError(
        "stale position: the store was restored after it was issued");
  }
  return wal::Lsn(lsn);
}

}  // namespace repotxn::admin
