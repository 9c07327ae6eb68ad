#include "admin/base/local_zone.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace repotxn::admin {
namespace {

// The day and the local time at which summer time begins or ends.
struct ClockChange {
  enum class Kind : uint8_t { kWeekOfMonth, kDayWithoutLeapDay, kDayFromZero };

  Kind kind = Kind::kWeekOfMonth;
  int month = 0;
  int week = 0;  // 5 is the last.
  int day = 0;   // Of the week from Sunday, or of the year.
  int seconds = 2 * 3600;

  absl::CivilDay DayIn(absl::civil_year_t year) const {
    if (kind == Kind::kDayFromZero) return absl::CivilDay(year, 1, 1) + day;
    if (kind == Kind::kDayWithoutLeapDay) {
      const absl::CivilDay plain = absl::CivilDay(1970, 1, 1) + (day - 1);
      const absl::CivilDay same(year, plain.month(), plain.day());
      return same;
    }
    const auto weekday = static_cast<absl::Weekday>((day + 6) % 7);
    if (week == 5) return absl::PrevWeekday(absl::CivilDay(year, month + 1, 1), weekday);
    return absl::NextWeekday(absl::CivilDay(year, month, int64_t{7} * (week - 1)), weekday);
  }

  absl::Time TimeIn(absl::civil_year_t year, int offset) const {
    return absl::FromCivil(DayIn(year), absl::UTCTimeZone()) + absl::Seconds(seconds - offset);
  }
};

struct ZoneRule {
  LocalZone::Reading standard;
  std::optional<LocalZone::Reading> summer;
  // A rule without dates has those of the United States, as in the C library.
  ClockChange start{.month = 3, .week = 2};
  ClockChange end{.month = 11, .week = 1};

  LocalZone::Reading operator()(absl::Time time) const {
    if (!summer) return standard;
    // The latest change decides. Its hour may push it into another year than its day.
    std::pair<absl::Time, bool> latest(absl::InfinitePast(), false);
    const absl::civil_year_t now = absl::ToCivilYear(time, absl::UTCTimeZone()).year();
    for (absl::civil_year_t year = now - 2; year <= now + 1; ++year) {
      for (const auto& change : {std::pair(start.TimeIn(year, standard.offset), true),
                                 std::pair(end.TimeIn(year, summer->offset), false)}) {
        if (change.first <= time) latest = std::max(latest, change);
      }
    }
    return latest.second ? *summer : standard;
  }
};

// The grammar is that of POSIX, with the wider range of hours that RFC 8536 allows.
class ZoneRuleReader {
 public:
  explicit ZoneRuleReader(absl::string_view text) : rest_(text) {}

  bool Read(ZoneRule* rule) {
    if (!Name(&rule->standard.abbreviation) || !Offset(&rule->standard.offset)) return false;
    if (rest_.empty()) return true;
    LocalZone::Reading& summer = rule->summer.emplace();
    summer.offset = rule->standard.offset + 3600;
    if (!Name(&summer.abbreviation)) return false;
    if (!rest_.empty() && rest_.front() != ',' && !Offset(&summer.offset)) return false;
    return rest_.empty() || (Change(&rule->start) && Change(&rule->end) && rest_.empty());
  }

 private:
  bool Skip(absl::string_view mark) { return absl::ConsumePrefix(&rest_, mark); }

  template <typename Predicate>
  absl::string_view Take(Predicate belongs) {
    const auto size = std::find_if_not(rest_.begin(), rest_.end(), belongs) - rest_.begin();
    const absl::string_view taken = rest_.substr(0, static_cast<size_t>(size));
    rest_.remove_prefix(taken.size());
    return taken;
  }

  bool Number(int min, int max, int* value) {
    return absl::SimpleAtoi(Take(absl::ascii_isdigit), value) && *value >= min && *value <= max;
  }

  bool Name(std::string* name) {
    const bool is_quoted = Skip("<");
    *name = std::string(Take([is_quoted](unsigned char c) {
      return is_quoted ? absl::ascii_isalnum(c) || c == '+' || c == '-' : absl::ascii_isalpha(c);
    }));
    return name->size() >= 3 && (!is_quoted || Skip(">"));
  }

  bool Seconds(int hours_max, int* total) {
    const bool is_negative = !Skip("+") && Skip("-");
    int hours = 0, minutes = 0, seconds = 0;
    if (!Number(0, hours_max, &hours)) return false;
    if (Skip(":") && (!Number(0, 59, &minutes) || (Skip(":") && !Number(0, 59, &seconds)))) {
      return false;
    }
    *total = (is_negative ? -1 : 1) * (hours * 3600 + minutes * 60 + seconds);
    return true;
  }

  // A rule counts westwards.
  bool Offset(int* east) {
    if (!Seconds(24, east)) return false;
    *east = -*east;
    return true;
  }

  bool Change(ClockChange* change) {
    if (!Skip(",")) return false;
    bool has_day = false;
    if (Skip("M")) {
      has_day = Number(1, 12, &change->month) && Skip(".") && Number(1, 5, &change->week) &&
                Skip(".") && Number(0, 6, &change->day);
    } else if (Skip("J")) {
      change->kind = ClockChange::Kind::kDayWithoutLeapDay;
      has_day = Number(1, 365, &change->day);
    } else {
      change->kind = ClockChange::Kind::kDayFromZero;
      has_day = Number(0, 365, &change->day);
    }
    return has_day && (!Skip("/") || Seconds(167, &change->seconds));
  }

  absl::string_view rest_;
};

}  // namespace

LocalZone::LocalZone(absl::TimeZone zone)
    : read_([zone](absl::Time time) {
        const absl::TimeZone::CivilInfo info = zone.At(time);
        return Reading{info.offset, info.zone_abbr};
      }) {}

absl::StatusOr<LocalZone> LocalZone::FromRule(absl::string_view text) {
  ZoneRule rule;
  if (ZoneRuleReader(text).Read(&rule)) {
    return LocalZone(rule, {rule.standard.offset, rule.summer.value_or(rule.standard).offset});
  }
  return absl::InvalidArgumentError(absl::StrCat(
      "TZ is \"", absl::CHexEscape(text),
      "\": expected an installed zone such as Europe/Berlin, or a rule such as JST-9"));
}

absl::StatusOr<LocalZone> LocalZone::OfProcess() {
  const char* const variable = std::getenv("TZ");
  if (variable == nullptr) return LocalZone(absl::LocalTimeZone());
  const std::string name(absl::StripPrefix(variable, ":"));
  if (name == "localtime") return LocalZone(absl::LocalTimeZone());
  absl::TimeZone zone = absl::UTCTimeZone();
  if (name.empty() || absl::LoadTimeZone(name, &zone)) return LocalZone(zone);
  // These two also work on a machine without the database.
  return FromRule(name == "GMT" || name == "Etc/UTC" ? "UTC0" : name);
}

absl::CivilSecond LocalZone::ClockAt(absl::Time time) const {
  return absl::ToCivilSecond(time, absl::UTCTimeZone()) + At(time).offset;
}

std::vector<absl::Time> LocalZone::TimesOf(absl::CivilSecond clock) const {
  const absl::Time as_utc = absl::FromCivil(clock, absl::UTCTimeZone());
  std::vector<int> offsets = offsets_;
  // No zone of the database changes its offset twice within a day.
  for (const int hours : {-24, 0, 24}) offsets.push_back(At(as_utc + absl::Hours(hours)).offset);
  std::vector<absl::Time> times;
  for (const int offset : offsets) {
    const absl::Time time = as_utc - absl::Seconds(offset);
    if (ClockAt(time) == clock && std::find(times.begin(), times.end(), time) == times.end()) {
      times.push_back(time);
    }
  }
  return times;
}

}  // namespace repotxn::admin
