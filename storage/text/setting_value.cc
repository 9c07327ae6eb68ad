#include "storage/text/setting_value.h"

#include <algorithm>
#include <cstdlib>
#include <limits>
#include <optional>
#include <vector>

#include "absl/numeric/int128.h"
#include "absl/status/status.h"
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "storage/os/host_paths.h"
#include "storage/status_macros.h"
#include "storage/text/text_file.h"

namespace repotxn::storage {
namespace {

struct ValueUnit {
  absl::string_view names;  // In lower case, separated by spaces.
  int64_t factor;
};

constexpr ValueUnit kByteUnits[] = {
    {"b byte bytes", 1},
    {"k ki kib", int64_t{1} << 10},
    {"m mi mib", int64_t{1} << 20},
    {"g gi gib", int64_t{1} << 30},
    {"t ti tib", int64_t{1} << 40},
    {"kb", 1'000},
    {"mb", 1'000'000},
    {"gb", 1'000'000'000},
    {"tb", 1'000'000'000'000},
};

constexpr int64_t kSecondNanos = 1'000'000'000;
constexpr ValueUnit kTimeUnits[] = {
    {"ns", 1},
    {"us", 1'000},
    {"ms msec millisecond milliseconds", 1'000'000},
    {"s sec secs second seconds", kSecondNanos},
    {"m min mins minute minutes", 60 * kSecondNanos},
    {"h hr hrs hour hours", 3'600 * kSecondNanos},
    {"d day days", 86'400 * kSecondNanos},
    {"w week weeks", 604'800 * kSecondNanos},
    {"mo month months", 30 * (86'400 * kSecondNanos)},
    {"y yr yrs year years", 365 * (86'400 * kSecondNanos)},
};

bool IsOneOfNames(absl::string_view word, absl::string_view names) {
  const std::vector<absl::string_view> all = absl::StrSplit(names, ' ');
  return std::find(all.begin(), all.end(), absl::AsciiStrToLower(word)) != all.end();
}

template <size_t kCount>
std::optional<int64_t> UnitFactor(absl::string_view name, const ValueUnit (&units)[kCount]) {
  for (const ValueUnit& unit : units) {
    if (IsOneOfNames(name, unit.names)) return unit.factor;
  }
  return std::nullopt;
}

// A number and the letters that follow it.
struct Quantity {
  absl::string_view number;
  absl::string_view unit;
};

// Removes one quantity from the start of `text`. Both parts are empty if there is none.
Quantity ConsumeQuantity(absl::string_view& text) {
  const size_t number_end = std::min(text.find_first_not_of("0123456789.,_' "), text.size());
  size_t end = number_end;
  while (end < text.size() && absl::ascii_isalpha(static_cast<unsigned char>(text[end]))) ++end;
  const Quantity quantity{absl::StripAsciiWhitespace(text.substr(0, number_end)),
                          text.substr(number_end, end - number_end)};
  text.remove_prefix(end);
  return quantity;
}

std::string PlainNumberText(absl::string_view text) {
  return NormalizeSpaces(absl::StripPrefix(StripSpaces(text), "+"));
}

// Parses digits that may be grouped in threes by one kind of separator.
std::optional<int64_t> ParseGroupedDigits(absl::string_view text) {
  std::string digits(text);
  if (const size_t mark = text.find_first_of(",_' "); mark != absl::string_view::npos) {
    if (mark == 0 || mark > 3 || text.front() == '0') return std::nullopt;
    digits.resize(mark);
    for (const absl::string_view group : absl::StrSplit(text.substr(mark + 1), text[mark])) {
      if (group.size() != 3) return std::nullopt;
      absl::StrAppend(&digits, group);
    }
  }
  int64_t number = 0;
  if (digits.find_first_not_of("0123456789") != std::string::npos ||
      !absl::SimpleAtoi(digits, &number)) {
    return std::nullopt;
  }
  return number;
}

// Returns the decimal `number` times `factor`, rounded down.
std::optional<absl::int128> ScaleDecimal(absl::string_view number, int64_t factor) {
  const size_t point = std::min(number.find('.'), number.size());
  const absl::string_view fraction = number.substr(std::min(point + 1, number.size()));
  const std::optional<int64_t> whole =
      point == 0 && !fraction.empty() ? 0 : ParseGroupedDigits(number.substr(0, point));
  if (!whole || fraction.find_first_not_of("0123456789") != absl::string_view::npos) {
    return std::nullopt;
  }
  int64_t part = 0;
  for (auto digit = fraction.rbegin(); digit != fraction.rend(); ++digit) {
    part = (part + (*digit - '0') * factor) / 10;
  }
  return absl::int128(*whole) * factor + part;
}

// "1,500 MiB" is 1.5 MiB in much of the world.
absl::Status CheckNoDecimalComma(absl::string_view number) {
  if (std::count(number.begin(), number.end(), ',') != 1) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "expected a number without a comma, which could separate decimals or thousands");
}

// Whether somebody may mean months by `unit`, which gives `span` if it is read as minutes. A limit
// of a month or less is that of a timeout, for which only a capital M suggests months.
bool CouldBeMonths(absl::string_view unit, absl::Duration span, absl::Duration max) {
  constexpr int kMonthMinutes = 30 * 24 * 60;
  if (max > absl::Minutes(kMonthMinutes)) return absl::EqualsIgnoreCase(unit, "m");
  return unit == "M" && span * kMonthMinutes <= max;
}

// After hours or before seconds, as in "1h30m" and "2m30s", an m is plainly minutes.
bool IsBesideClockUnit(std::optional<int64_t> previous_factor, absl::string_view rest) {
  return previous_factor == 3'600 * kSecondNanos ||
         UnitFactor(ConsumeQuantity(rest).unit, kTimeUnits) == kSecondNanos;
}

}  // namespace

absl::StatusOr<bool> ParseSwitch(absl::string_view text) {
  if (IsOneOfNames(StripSpaces(text), "true yes on 1")) return true;
  if (IsOneOfNames(StripSpaces(text), "false no off 0")) return false;
  return absl::InvalidArgumentError("expected true or false");
}

absl::StatusOr<int64_t> ParseCount(absl::string_view text, int64_t min, int64_t max) {
  const std::optional<int64_t> number = ParseGroupedDigits(PlainNumberText(text));
  if (number && *number >= min && *number <= max) return *number;
  return absl::InvalidArgumentError(absl::StrCat("expected a number from ", min, " to ", max));
}

absl::StatusOr<int64_t> ParseByteSize(absl::string_view text) {
  absl::Status invalid = absl::InvalidArgumentError(
      "expected a positive size below 8 EiB, such as 4096, 64 MiB or 4 GiB");
  const std::string plain = PlainNumberText(text);
  absl::string_view rest = plain;
  const Quantity size = ConsumeQuantity(rest);
  const std::optional<int64_t> factor = size.unit.empty() ? 1 : UnitFactor(size.unit, kByteUnits);
  if (!rest.empty() || !factor) return invalid;
  // There are no fractions of a byte, so the point in "4.000" may separate thousands.
  if (*factor == 1 && absl::StrContains(size.number, '.')) return invalid;
  if (*factor > 1) REPOTXN_RETURN_IF_ERROR(CheckNoDecimalComma(size.number));
  const std::optional<absl::int128> bytes = ScaleDecimal(size.number, *factor);
  if (!bytes || *bytes < 1 || *bytes > std::numeric_limits<int64_t>::max()) return invalid;
  return static_cast<int64_t>(*bytes);
}

absl::StatusOr<absl::Duration> ParseTimeSpan(absl::string_view text, absl::Duration max,
                                             BareNumber bare) {
  absl::Status invalid =
      absl::InvalidArgumentError("expected a duration such as 30s, 5min, 12h or 1d");
  const std::string plain = PlainNumberText(text);
  absl::Duration total;
  absl::string_view rest = plain;
  std::optional<int64_t> previous_factor;
  do {
    const Quantity part = ConsumeQuantity(rest);
    const bool is_seconds = part.number == plain && (bare == BareNumber::kSeconds || plain == "0");
    const std::optional<int64_t> factor =
        is_seconds ? kSecondNanos : UnitFactor(part.unit, kTimeUnits);
    if (!factor) return invalid;
    REPOTXN_RETURN_IF_ERROR(CheckNoDecimalComma(part.number));
    const std::optional<absl::int128> nanos = ScaleDecimal(part.number, *factor);
    if (!nanos) return invalid;
    const absl::Duration span = *nanos > std::numeric_limits<int64_t>::max()
                                    ? absl::InfiniteDuration()
                                    : absl::Nanoseconds(static_cast<int64_t>(*nanos));
    if (CouldBeMonths(part.unit, span, max) &&
        (part.unit == "M" || !IsBesideClockUnit(previous_factor, rest))) {
      return absl::InvalidArgumentError(
          absl::StrCat("expected ", part.number, "min for minutes or ", part.number,
                       "mo for months: ", part.unit, " could be either"));
    }
    previous_factor = factor;
    total += span;
  } while (!rest.empty());
  if (total <= max) return total;
  const int64_t days = max / absl::Hours(24);
  return absl::InvalidArgumentError(
      absl::StrCat("expected a duration of at most ",
                   days > 1 ? absl::StrCat(days, " days") : absl::FormatDuration(max)));
}

absl::StatusOr<std::string> ExpandHome(absl::string_view path) {
  if (!absl::ConsumePrefix(&path, "~")) return std::string(path);
  const std::string user(path.substr(0, path.find('/')));
  const std::optional<std::string> home = HomeDirectoryOf(user);
  if (!home) {
    return absl::InvalidArgumentError(
        "expected ~ or ~USER to name a home directory; write ./~ for a name that starts with ~");
  }
  return absl::StrCat(*home, path.substr(user.size()));
}

std::string ExpandHomeUnlessPresent(const std::string& path) {
  if (!absl::StartsWith(path, "~") || IsPathPresent(path)) return path;
  return ExpandHome(path).value_or(path);
}

std::string FindBesideFile(const std::string& path, absl::string_view configuration) {
  const size_t slash = configuration.rfind('/');
  if (path.empty() || path[0] == '/' || slash == absl::string_view::npos || IsPathPresent(path)) {
    return path;
  }
  const std::string beside = absl::StrCat(configuration.substr(0, slash + 1), path);
  return IsPathPresent(beside) ? beside : path;
}

bool IsPathPresent(const std::string& path) { return access(path.c_str(), F_OK) == 0; }

}  // namespace repotxn::storage
