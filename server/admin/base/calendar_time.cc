#include "server/admin/base/calendar_time.h"

#include <regex.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <set>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "absl/time/civil_time.h"
#include "storage/base/check.h"
#include "storage/os/c_locale.h"
#include "storage/status_macros.h"
#include "storage/text/text_file.h"

namespace repotxn::admin {
namespace {

constexpr const char* kDigits = "0123456789";
constexpr const char* kCapitals = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";

// What stands before and after the time of day, as formats of strptime(). No format has both the
// day and the month as numbers before the year, because countries differ on their order.
struct DateFormat {
  const char* before;
  const char* after = "";
  std::optional<int> days_ago = std::nullopt;  // Only if there is no date.
};
constexpr DateFormat kDateFormats[] = {
    {"%Y-%m-%dT"},        {"%Y-%m-%d"},     {"%b %d", "%Y"}, {"%d %b", "%Y"},  {"%b %d %Y"},
    {"%d %b %Y"},         {"%b %d,%Y"},     {"%d %b,%Y"},    {"TODAY", "", 0}, {"YESTERDAY", "", 1},
    {"", "YESTERDAY", 1}, {"", "TODAY", 0}, {"", "", 0}};
constexpr const char* kClockFormats[] = {"%I:%M:%S %p",  "%I:%M %p", "%I %p",
                                         " %p %I:%M:%S", "%H:%M:%S", "%H:%M"};

struct CalendarFields {
  std::tm parts{};
  std::optional<int> weekday, days_ago, offset;
  bool has_clock = false;
  absl::Duration fraction;
  std::string abbreviation;
};

// Advances `text` over `format`. A match may not end inside a number or a word.
bool TakeFormat(const char*& text, const char* format, std::tm* parts) {
  std::tm read = *parts;
  const char* const end = strptime(text, format, &read);
  if (end == nullptr) return false;
  if (end != text && (std::strspn(end - 1, kDigits) > 1 || std::strspn(end - 1, kCapitals) > 1)) {
    return false;
  }
  text = end + std::strspn(end, " ");
  *parts = read;
  return true;
}

void TakeClock(const char*& text, CalendarFields* fields) {
  for (const char* format : kClockFormats) {
    if (!TakeFormat(text, format, &fields->parts)) continue;
    fields->has_clock = true;
    if (!absl::EndsWith(format, "%S") || (*text != '.' && *text != ',')) return;
    const absl::string_view digits(text + 1, std::strspn(text + 1, kDigits));
    absl::ParseDuration(absl::StrCat("0.", digits.substr(0, 9), "s"), &fields->fraction);
    text = digits.end() + std::strspn(digits.end(), " ");
    return;
  }
}

bool TakeZone(const char*& text, CalendarFields* fields) {
  std::tm zone{};
  if (fields->offset || !fields->abbreviation.empty()) return false;
  // In 2026-03-01-14:30, the end is more likely a time of day than an offset.
  if (*text == '-' && !fields->has_clock && text[-1] != ' ') return false;
  const size_t letters = std::strspn(text, kCapitals);
  if (const absl::string_view word(text, letters); letters >= 3 && word != "UTC" && word != "GMT") {
    fields->abbreviation = std::string(word);
    return fields->has_clock && TakeFormat(text, fields->abbreviation.c_str(), &zone);
  }
  const auto take = [&](const char* format) { return TakeFormat(text, format, &zone); };
  if (!take("UTC") && !take("GMT") && !take("%z")) return false;
  fields->offset = static_cast<int>(zone.tm_gmtoff);
  return std::abs(*fields->offset) < 24 * 3600;
}

std::optional<CalendarFields> ReadCalendarFields(absl::string_view written) {
  const std::string whole = absl::StrReplaceAll(
      absl::AsciiStrToUpper(storage::NormalizeSpaces(storage::StripSpaces(written))),
      {{", ", " "}});
  if (absl::StrContains(whole, '\0')) return std::nullopt;
  // strptime() would read 14:3, which has lost a digit, as 14:03.
  for (size_t at = whole.find(':'); at != whole.npos; at = whole.find(':', at + 1)) {
    if (std::strspn(&whole[at + 1], kDigits) != 2) return std::nullopt;
  }
  const storage::ScopedCLocale locale;
  for (const DateFormat& format : kDateFormats) {
    CalendarFields fields;
    fields.days_ago = format.days_ago;
    const char* text = whole.c_str();
    const auto take = [&](const char* part) { return TakeFormat(text, part, &fields.parts); };
    if (!format.days_ago && take("%a")) fields.weekday = fields.parts.tm_wday;
    if (!take(format.before)) continue;
    TakeClock(text, &fields);
    if (!fields.has_clock && (format.days_ago || absl::EndsWith(format.before, "T"))) continue;
    // `date` prints the zone before the year, and Git after it.
    if (!take(format.after) && !(TakeZone(text, &fields) && take(format.after))) continue;
    if (*text != '\0' && !(TakeZone(text, &fields) && *text == '\0')) continue;
    if (format.days_ago || fields.parts.tm_year + 1900 >= 1000) return fields;
  }
  return std::nullopt;
}

// A leap second counts as the following one, as in Unix time.
absl::StatusOr<absl::CivilSecond> ClockOfFields(const CalendarFields& fields,
                                                absl::CivilDay today) {
  const std::tm& parts = fields.parts;
  const absl::CivilDay day =
      fields.days_ago ? today - *fields.days_ago
                      : absl::CivilDay(parts.tm_year + 1900, parts.tm_mon + 1, parts.tm_mday);
  if (parts.tm_sec > 60 || (!fields.days_ago && day.day() != parts.tm_mday)) {
    return absl::InvalidArgumentError("there is no such date or time of day");
  }
  if (fields.weekday && *fields.weekday != (static_cast<int>(absl::GetWeekday(day)) + 1) % 7) {
    return absl::InvalidArgumentError("that date is on another day of the week");
  }
  return absl::CivilSecond(day.year(), day.month(), day.day(), parts.tm_hour, parts.tm_min,
                           parts.tm_sec);
}

// The C library follows zones and POSIX rules, but takes any other value of TZ for UTC.
absl::Status CheckProcessZone() {
  const char* const variable = std::getenv("TZ");
  const std::string name(absl::StripPrefix(variable != nullptr ? variable : "", ":"));
  // UTC needs no time zone database. Names with a colon, such as file:Asia/Tokyo, are Abseil's own.
  if (absl::TimeZone zone; name.empty() || name == "GMT" || name == "Etc/UTC" ||
                           (!name.contains(':') && absl::LoadTimeZone(name, &zone))) {
    return absl::OkStatus();
  }
  const std::string pattern = absl::StrReplaceAll(
      "^{name}{offset}({name}({offset})?(,({day})(/[+-]?[0-9]{1,3}(:[0-5][0-9]){0,2})?){0,2})?$",
      {{"{name}", "([A-Za-z]{3,}|<[A-Za-z0-9+-]{3,}>)"},
       {"{offset}", "[+-]?([01]?[0-9]|2[0-4])(:[0-5][0-9]){0,2}"},
       {"{day}",
        R"(M([1-9]|1[0-2])\.[1-5]\.[0-6]|0|J?([1-9][0-9]?|[12][0-9]{2}|3[0-5][0-9]|36[0-5]))"}});
  regex_t rule;
  if (regcomp(&rule, pattern.c_str(), REG_EXTENDED | REG_NOSUB) != 0) {
    return absl::ResourceExhaustedError("not enough memory to check TZ");
  }
  const bool is_rule = regexec(&rule, name.c_str(), 0, nullptr, 0) == 0;
  regfree(&rule);
  // A rule has both of its dates, or neither.
  if (is_rule && std::ranges::count(name, ',') != 1) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrCat(
      "TZ is \"", absl::CHexEscape(name),
      "\": expected an installed zone such as Europe/Berlin, or a rule such as JST-9"));
}

std::tm LocalParts(absl::Time time) {
  const std::time_t seconds = absl::ToTimeT(time);
  std::tm parts{};
  tzset();
  [[maybe_unused]] const bool does_year_fit = localtime_r(&seconds, &parts) != nullptr;
  REPOTXN_DCHECK(does_year_fit);
  return parts;
}

absl::StatusOr<absl::Time> LocalTimeOf(absl::CivilSecond clock, absl::string_view abbreviation) {
  const absl::Time as_utc = absl::FromCivil(clock, absl::UTCTimeZone());
  std::set<absl::Time> times;
  // mktime() would choose silently. No zone changes its offset twice within a day.
  for (const int hours : {-24, 0, 24}) {
    const auto offset = LocalParts(as_utc + absl::Hours(hours)).tm_gmtoff;
    const absl::Time time = as_utc - absl::Seconds(offset);
    if (LocalParts(time).tm_gmtoff == offset) times.insert(time);
  }
  const auto has_other_name = [&](absl::Time time) {
    return !abbreviation.empty() && !absl::EqualsIgnoreCase(LocalParts(time).tm_zone, abbreviation);
  };
  if (std::erase_if(times, has_other_name) > 0 && times.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        abbreviation, " is not the local time zone at that time; write an offset such as +01:00"));
  }
  if (times.size() == 1) return *times.begin();
  return absl::InvalidArgumentError(
      "the local clock skips or repeats this time; add an offset such as +01:00");
}

}  // namespace

std::optional<ZonedTime> ParseZonedTime(absl::string_view text) {
  const std::optional<CalendarFields> fields = ReadCalendarFields(text);
  if (!fields || fields->days_ago || !fields->has_clock || !fields->offset) return std::nullopt;
  const absl::StatusOr<absl::CivilSecond> clock = ClockOfFields(*fields, absl::CivilDay());
  if (!clock.ok()) return std::nullopt;
  const absl::Time time = absl::FromCivil(*clock, absl::FixedTimeZone(*fields->offset));
  return ZonedTime{time + fields->fraction, *fields->offset};
}

absl::StatusOr<std::optional<absl::Time>> ParseCalendarTime(absl::string_view text, absl::Time now,
                                                            LocalTimes local) {
  const std::optional<CalendarFields> fields = ReadCalendarFields(text);
  if (!fields) return std::nullopt;
  if (!fields->offset && local == LocalTimes::kRefused) {
    return absl::InvalidArgumentError("expected a time zone, such as Z or +01:00");
  }
  if (!fields->offset) REPOTXN_RETURN_IF_ERROR(CheckProcessZone());
  const absl::TimeZone zone = absl::FixedTimeZone(
      fields->offset ? *fields->offset : static_cast<int>(LocalParts(now).tm_gmtoff));
  REPOTXN_ASSIGN_OR_RETURN(const absl::CivilSecond clock,
                           ClockOfFields(*fields, absl::ToCivilDay(now, zone)));
  absl::Time time = absl::FromCivil(clock, zone);
  if (!fields->offset) {
    REPOTXN_ASSIGN_OR_RETURN(time, LocalTimeOf(clock, fields->abbreviation));
  }
  // Whoever types 23:50 shortly after midnight does not mean the present state.
  if (fields->days_ago && time > now) {
    return absl::InvalidArgumentError(
        "that time of day is still to come; add \"yesterday\" or a date");
  }
  return time + fields->fraction;
}

}  // namespace repotxn::admin
