#include "admin/base/calendar_time.h"

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "absl/time/civil_time.h"
#include "storage/status_macros.h"
#include "storage/text/text_file.h"

namespace repotxn::admin {
namespace {

// What a text says. Each part may be given once.
struct CalendarFields {
  std::optional<int> year, month, day;
  std::optional<int> weekday;  // From Monday.
  std::optional<int> days_ago;
  std::optional<int> hour;
  int minute = 0, second = 0;
  absl::Duration fraction;
  std::optional<bool> is_afternoon;
  std::optional<int> offset;
  std::optional<std::string> abbreviation;

  bool is_complete() const {
    if (is_afternoon && !hour) return false;
    if (year && month && day) return !days_ago;
    return hour && !year && !month && !day && !weekday;
  }
};

// The position of the name that `word` is, or abbreviates to at least three letters.
std::optional<int> FindCalendarName(absl::string_view word,
                                    std::initializer_list<absl::string_view> names) {
  for (const absl::string_view& name : names) {
    if (word.size() >= 3 && absl::StartsWith(name, word)) {
      return static_cast<int>(&name - names.begin());
    }
  }
  return std::nullopt;
}

// Reads the parts of lower-case text in any order, which covers the orders of all English locales.
class CalendarReader {
 public:
  explicit CalendarReader(absl::string_view text) : rest_(text) {}

  std::optional<CalendarFields> Read() {
    while (!rest_.empty()) {
      if (Skip(" ") || Skip(",")) continue;
      const size_t digits = CountDigits();
      if (!(digits > 0 ? Numeric(digits) : At('+') || At('-') ? Offset() : Word())) {
        return std::nullopt;
      }
    }
    return fields_.is_complete() ? std::optional(fields_) : std::nullopt;
  }

 private:
  template <typename T>
  static bool SetOnce(std::optional<T>* field, T value) {
    if (*field) return false;
    *field = std::move(value);
    return true;
  }

  bool At(char c, size_t index = 0) const { return index < rest_.size() && rest_[index] == c; }
  bool Skip(absl::string_view mark) { return absl::ConsumePrefix(&rest_, mark); }
  size_t CountDigits() const {
    return std::min(rest_.find_first_not_of("0123456789"), rest_.size());
  }

  bool Number(size_t digits, int* value) {
    if (CountDigits() < digits || !absl::SimpleAtoi(rest_.substr(0, digits), value)) return false;
    rest_.remove_prefix(digits);
    return true;
  }
  bool TwoDigits(int* value) { return CountDigits() == 2 && Number(2, value); }

  bool Numeric(size_t digits) {
    int value = 0;
    if (digits == 4) {
      return Number(4, &value) && SetOnce(&fields_.year, value) && (!Skip("-") || IsoDate());
    }
    if (digits > 2 || !Number(digits, &value)) return false;
    const absl::string_view next = absl::StripPrefix(rest_, " ");
    if (At(':') || absl::StartsWith(next, "am") || absl::StartsWith(next, "pm"))
      return Clock(value);
    return SetOnce(&fields_.day, value);
  }

  bool IsoDate() {
    int month = 0, day = 0, hour = 0;
    if (!TwoDigits(&month) || !Skip("-") || !TwoDigits(&day)) return false;
    if (!SetOnce(&fields_.month, month) || !SetOnce(&fields_.day, day)) return false;
    // Only `date -Ihours` leaves out the minutes, and it prints an offset.
    return !Skip("t") || (TwoDigits(&hour) && (At(':') || At('+') || At('-')) && Clock(hour));
  }

  bool Clock(int hour) {
    if (!SetOnce(&fields_.hour, hour)) return false;
    if (!Skip(":")) return true;
    if (!TwoDigits(&fields_.minute)) return false;
    if (!Skip(":")) return true;
    if (!TwoDigits(&fields_.second)) return false;
    if (At(' ', 1) || (!Skip(".") && !Skip(","))) return true;
    // Digits beyond nanoseconds are dropped.
    const bool has_digits = CountDigits() > 0;
    int digit = 0;
    for (int64_t unit = 100'000'000; Number(1, &digit); unit /= 10) {
      fields_.fraction += absl::Nanoseconds(unit * digit);
    }
    return has_digits;
  }

  bool Offset() {
    const int sign = At('-') ? -1 : 1;
    rest_.remove_prefix(1);
    int hours = 0, minutes = 0;
    if (!Number(2, &hours)) return false;
    if ((Skip(":") || CountDigits() > 0) && !TwoDigits(&minutes)) return false;
    return hours < 24 && minutes < 60 && !fields_.abbreviation &&
           SetOnce(&fields_.offset, sign * 60 * (hours * 60 + minutes));
  }

  bool Word() {
    const absl::string_view word =
        rest_.substr(0, rest_.find_first_not_of("abcdefghijklmnopqrstuvwxyz"));
    rest_.remove_prefix(word.size());
    if (word == "am" || word == "pm") return SetOnce(&fields_.is_afternoon, word == "pm");
    if (word == "today") return SetOnce(&fields_.days_ago, 0);
    if (word == "yesterday") return SetOnce(&fields_.days_ago, 1);
    if (word == "z" || word == "utc" || word == "gmt") {
      return !fields_.abbreviation && SetOnce(&fields_.offset, 0);
    }
    if (const auto month =
            FindCalendarName(word, {"january", "february", "march", "april", "may", "june", "july",
                                    "august", "september", "october", "november", "december"})) {
      return SetOnce(&fields_.month, *month + 1);
    }
    if (const auto weekday = FindCalendarName(
            word, {"monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"})) {
      return SetOnce(&fields_.weekday, *weekday);
    }
    return word.size() >= 3 && fields_.hour && !fields_.offset &&
           SetOnce(&fields_.abbreviation, absl::AsciiStrToUpper(word));
  }

  absl::string_view rest_;
  CalendarFields fields_;
};

absl::StatusOr<absl::CivilSecond> ClockOfFields(const CalendarFields& fields,
                                                absl::CivilDay today) {
  const absl::CivilDay day = fields.year ? absl::CivilDay(*fields.year, *fields.month, *fields.day)
                                         : today - fields.days_ago.value_or(0);
  int hour = fields.hour.value_or(0);
  const bool is_hour_valid = fields.is_afternoon ? hour >= 1 && hour <= 12 : hour <= 23;
  if (!is_hour_valid || fields.minute > 59 || fields.second > 59 ||
      (fields.year && (day.month() != fields.month || day.day() != fields.day))) {
    return absl::InvalidArgumentError("there is no such date or time of day");
  }
  if (fields.weekday && *fields.weekday != static_cast<int>(absl::GetWeekday(day))) {
    return absl::InvalidArgumentError("that date is on another day of the week");
  }
  if (fields.is_afternoon) hour = hour % 12 + (*fields.is_afternoon ? 12 : 0);
  return absl::CivilSecond(day.year(), day.month(), day.day(), hour, fields.minute, fields.second);
}

std::optional<CalendarFields> ReadCalendarFields(absl::string_view text) {
  const std::string lower = absl::AsciiStrToLower(storage::NormalizeSpaces(text));
  return CalendarReader(lower).Read();
}

}  // namespace

std::optional<ZonedTime> ParseZonedTime(absl::string_view text) {
  std::optional<CalendarFields> fields = ReadCalendarFields(text);
  if (!fields || !fields->year || !fields->hour || !fields->offset) return std::nullopt;
  // RFC 3339 allows a leap second, which Unix time counts as the following one.
  const int leap = fields->second == 60 ? 1 : 0;
  fields->second -= leap;
  const absl::StatusOr<absl::CivilSecond> clock = ClockOfFields(*fields, absl::CivilDay());
  if (!clock.ok()) return std::nullopt;
  const absl::Time time = absl::FromCivil(*clock + leap, absl::FixedTimeZone(*fields->offset));
  return ZonedTime{time + fields->fraction, *fields->offset};
}

absl::StatusOr<std::optional<absl::Time>> ParseCalendarTime(
    absl::string_view text, absl::Time now, const absl::StatusOr<LocalZone>& local) {
  const std::optional<CalendarFields> fields = ReadCalendarFields(text);
  if (!fields) return std::nullopt;
  if (!fields->offset) REPOTXN_RETURN_IF_ERROR(local.status());
  const LocalZone zone = fields->offset ? LocalZone(absl::FixedTimeZone(*fields->offset)) : *local;
  REPOTXN_ASSIGN_OR_RETURN(const absl::CivilSecond clock,
                           ClockOfFields(*fields, absl::CivilDay(zone.ClockAt(now))));
  std::vector<absl::Time> times = zone.TimesOf(clock);
  if (fields->abbreviation && !times.empty()) {
    std::erase_if(times, [&](absl::Time time) {
      return !absl::EqualsIgnoreCase(zone.At(time).abbreviation, *fields->abbreviation);
    });
    if (times.empty()) {
      return absl::InvalidArgumentError(
          absl::StrCat(*fields->abbreviation,
                       " is not the local time zone at that time; write an offset such as +01:00"));
    }
  }
  if (times.size() != 1) {
    return absl::InvalidArgumentError(
        "the local clock skips or repeats this time; add an offset such as +01:00");
  }
  // Whoever types 23:50 shortly after midnight does not mean the present state.
  if (!fields->year && times.front() > now) {
    return absl::InvalidArgumentError(
        "that time of day is still to come; add \"yesterday\" or a date");
  }
  return times.front() + fields->fraction;
}

}  // namespace repotxn::admin
