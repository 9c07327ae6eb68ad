#include "admin/base/point_in_time.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "absl/time/civil_time.h"
#include "admin/base/position.h"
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
      "expected an LSN such as 57, a time such as 2026-03-01T14:30:00Z or @1772375400, or an age "
      "such as \"2 hours ago\"");
}

bool IsPointNumber(absl::string_view text) {
  return !text.empty() && std::all_of(text.begin(), text.end(), absl::ascii_isdigit);
}

// Consumes the parts of a time from the front of lower-case text.
class TimeScanner {
 public:
  explicit TimeScanner(absl::string_view text) : rest_(text) {}

  bool at_end() const { return rest_.empty(); }
  bool Skip(absl::string_view word) { return absl::ConsumePrefix(&rest_, word); }

  bool Number(size_t digits, int* value) {
    const absl::string_view number = rest_.substr(0, digits);
    if (number.size() != digits || !IsPointNumber(number)) return false;
    rest_.remove_prefix(digits);
    return absl::SimpleAtoi(number, value);
  }

  // An optional fraction of a second. Digits beyond nanoseconds are dropped.
  bool Fraction(absl::Duration* fraction) {
    if (!Skip(".") && !Skip(",")) return true;
    const size_t before = rest_.size();
    int digit = 0;
    for (int64_t unit = 100'000'000; Number(1, &digit); unit /= 10) {
      *fraction += absl::Nanoseconds(unit * digit);
    }
    return rest_.size() < before;
  }

  // An optional time zone.
  bool Zone(std::optional<absl::TimeZone>* zone) {
    if (at_end()) return true;
    Skip(" ");
    if (Skip("z") || Skip("utc") || Skip("gmt")) {
      *zone = absl::UTCTimeZone();
      return true;
    }
    const bool is_west = Skip("-");
    int hours = 0;
    int minutes = 0;
    if ((!is_west && !Skip("+")) || !Number(2, &hours)) return false;
    if ((Skip(":") || !at_end()) && !Number(2, &minutes)) return false;
    *zone = absl::FixedTimeZone((is_west ? -60 : 60) * (hours * 60 + minutes));
    return hours < 24 && minutes < 60;
  }

 private:
  absl::string_view rest_;
};

absl::StatusOr<absl::Time> ParseCalendarTime(absl::string_view text,
                                             std::optional<absl::TimeZone> zone) {
  TimeScanner in(text);
  int year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0;
  absl::Duration fraction;
  if (!in.Number(4, &year) || !in.Skip("-") || !in.Number(2, &month) || !in.Skip("-") ||
      !in.Number(2, &day)) {
    return MalformedPoint();
  }
  if (TimeScanner clock = in; (clock.Skip("t") || clock.Skip(" ")) && clock.Number(2, &hour)) {
    in = clock;
    if (!in.Skip(":") || !in.Number(2, &minute)) return MalformedPoint();
    if (in.Skip(":") && (!in.Number(2, &second) || !in.Fraction(&fraction)))
      return MalformedPoint();
  }
  if (!in.Zone(&zone) || !in.at_end()) return MalformedPoint();
  const absl::CivilSecond civil(year, month, day, hour, minute, second);
  if (civil.month() != month || civil.day() != day || hour > 23 || minute > 59 || second > 59)
    return InvalidPoint("there is no such date or time of day");
  if (!zone) return InvalidPoint("expected a time zone, such as Z or +01:00");
  const absl::TimeZone::TimeInfo info = zone->At(civil);
  if (info.kind != absl::TimeZone::TimeInfo::UNIQUE)
    return InvalidPoint("the local clock skips or repeats this time; add an offset such as +01:00");
  return info.pre + fraction;
}

absl::StatusOr<absl::Time> ParseEpochTime(absl::string_view text) {
  const absl::string_view whole = text.substr(0, text.find('.'));
  TimeScanner in(text.substr(whole.size()));
  int64_t seconds = 0;
  absl::Duration fraction;
  if (!IsPointNumber(whole) || !absl::SimpleAtoi(whole, &seconds) || !in.Fraction(&fraction) ||
      !in.at_end()) {
    return MalformedPoint();
  }
  return absl::FromUnixSeconds(seconds) + fraction;
}

absl::StatusOr<absl::Time> ParseMoment(absl::string_view text, absl::Time now,
                                       const std::optional<absl::TimeZone>& local) {
  const std::string lower = absl::AsciiStrToLower(text);
  if (lower == "now") return now;
  if (lower.starts_with('@')) return ParseEpochTime(text.substr(1));
  if (lower.size() > 4 && lower[4] == '-') return ParseCalendarTime(lower, local);
  std::string age(text);
  if (lower.ends_with(" ago")) age.resize(age.size() - 4);
  // Git's spelling: 2.hours.ago.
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
                                             std::optional<absl::TimeZone> local) {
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

absl::StatusOr<std::string> ResolvePointInTime(absl::string_view text) {
  REPOTXN_ASSIGN_OR_RETURN(
      const PointInTime point,
      ParsePointInTime(text, storage::Clock::System()->Now(), absl::LocalTimeZone()));
  return point.ToString();
}

}  // namespace repotxn::admin
