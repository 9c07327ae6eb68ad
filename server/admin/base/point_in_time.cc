#include "server/admin/base/point_in_time.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "server/admin/base/position.h"
#include "storage/clock.h"
#include "storage/status_macros.h"
#include "storage/text/setting_value.h"

namespace repotxn::admin {
namespace {

// The start of 2262. Later times do not fit into 64 bits of nanoseconds.
constexpr int64_t kPointSecondsLimit = 9'214'646'400;

absl::Status InvalidPoint(absl::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat("invalid time or LSN: ", why));
}

absl::Status MalformedPoint() {
  return InvalidPoint(
      "expected an LSN such as 57, a time such as 2026-03-01T14:30:00Z, 14:30 or @1772375400, or "
      "an age such as \"2 hours ago\", 5min or 5mo; a date in numbers is YYYY-MM-DD");
}

bool IsPointNumber(absl::string_view text) {
  return !text.empty() && std::all_of(text.begin(), text.end(), absl::ascii_isdigit);
}

constexpr size_t kGitOffsetBytes = 6;

// Whether `text` ends like " +0100".
bool HasGitOffset(absl::string_view text) {
  if (text.size() < kGitOffsetBytes) return false;
  text = text.substr(text.size() - kGitOffsetBytes);
  return (absl::ConsumePrefix(&text, " +") || absl::ConsumePrefix(&text, " -")) &&
         IsPointNumber(text);
}

// Digits beyond nanoseconds are dropped. Git puts an offset after the seconds, which says only
// where the author was.
absl::StatusOr<absl::Time> ParseEpochTime(absl::string_view text) {
  if (HasGitOffset(text)) text.remove_suffix(kGitOffsetBytes);
  const size_t point = text.find('.');
  const absl::string_view whole = text.substr(0, point);
  std::string fraction(point == absl::string_view::npos ? "0" : text.substr(point + 1));
  int64_t seconds = 0, nanoseconds = 0;
  if (!IsPointNumber(whole) || !IsPointNumber(fraction)) return MalformedPoint();
  fraction.resize(9, '0');
  if (!absl::SimpleAtoi(whole, &seconds) || !absl::SimpleAtoi(fraction, &nanoseconds)) {
    return MalformedPoint();
  }
  return absl::FromUnixSeconds(seconds) + absl::Nanoseconds(nanoseconds);
}

absl::StatusOr<absl::Time> ParseMoment(absl::string_view text, absl::Time now, LocalTimes local) {
  const std::string lower = absl::AsciiStrToLower(text);
  if (lower == "now") return now;
  if (lower == "yesterday") return now - absl::Hours(24);
  if (lower.starts_with('@')) return ParseEpochTime(text.substr(1));
  // Fewer digits are more likely a date or a time of day without its separators.
  if (HasGitOffset(text) && text.size() > kGitOffsetBytes + 8 &&
      IsPointNumber(text.substr(0, text.size() - kGitOffsetBytes))) {
    return ParseEpochTime(text);
  }
  const auto calendar = ParseCalendarTime(text, now, local);
  if (!calendar.ok()) return InvalidPoint(calendar.status().message());
  if (const std::optional<absl::Time>& time = *calendar) return *time;
  std::string age(text);
  // Git prints "1 year, 2 months ago", and reads 2.hours.ago.
  if (lower.ends_with(" ago")) {
    age = absl::StrReplaceAll(text.substr(0, text.size() - 4), {{"r, ", "r "}, {"s, ", "s "}});
  }
  if (lower.ends_with(".ago") && std::count(lower.begin(), lower.end(), '.') == 2)
    age = absl::StrReplaceAll(text.substr(0, text.size() - 4), {{".", " "}});
  const auto span =
      storage::ParseTimeSpan(age, absl::Seconds(kPointSecondsLimit), storage::BareNumber::kRefused);
  if (!span.ok() || std::none_of(age.begin(), age.end(), absl::ascii_isalpha))
    return MalformedPoint();
  return now - *span;
}

}  // namespace

absl::Status PointInTime::CheckIncarnation(const StoreId& actual) const {
  if (!incarnation || *incarnation == actual) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat(
      "the position is of incarnation ", incarnation->ToHex(), ", expected ", actual.ToHex()));
}

std::string PointInTime::ToString() const {
  if (time) return absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", *time, absl::UTCTimeZone());
  const wal::Lsn number = lsn.value_or(wal::Lsn::Zero());
  return incarnation ? PositionText(*incarnation, number) : number.ToString();
}

absl::StatusOr<PointInTime> ParsePointInTime(absl::string_view text, absl::Time now,
                                             LocalTimes local) {
  text = absl::StripAsciiWhitespace(text);
  PointInTime point;
  absl::string_view number = text;
  if (const size_t dot = text.find('.'); dot != absl::string_view::npos) {
    if (const auto incarnation = StoreId::FromHex(text.substr(0, dot)); incarnation.ok()) {
      point.incarnation = *incarnation;
      number = text.substr(dot + 1);
    }
  }
  if (point.incarnation || IsPointNumber(number)) {
    uint64_t lsn = 0;
    if (!IsPointNumber(number) || !absl::SimpleAtoi(number, &lsn)) return MalformedPoint();
    point.lsn = wal::Lsn(lsn);
    return point;
  }
  REPOTXN_ASSIGN_OR_RETURN(const absl::Time time, ParseMoment(text, now, local));
  if (time < absl::UnixEpoch() || time >= absl::FromUnixSeconds(kPointSecondsLimit))
    return InvalidPoint("expected a time in the years 1970 to 2261");
  point.time = absl::FromUnixNanos(absl::ToUnixNanos(time));
  return point;
}

absl::StatusOr<PointInTime> ParseLocalPointInTime(absl::string_view text) {
  return ParsePointInTime(text, storage::Clock::System()->Now(), LocalTimes::kOfProcess);
}

absl::StatusOr<std::string> ResolvePointInTime(absl::string_view text) {
  REPOTXN_ASSIGN_OR_RETURN(const PointInTime point, ParseLocalPointInTime(text));
  return point.ToString();
}

}  // namespace repotxn::admin
