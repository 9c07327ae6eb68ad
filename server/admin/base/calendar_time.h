// Parses a date or a time of day, in any letter case.
//
//   2026-03-01T14:30:00.25Z            RFC 3339; also a space for T, no seconds, +0100, +01 or UTC
//   2026-03-01 14:30                   a local time
//   2026-03-01                         the start of that local day
//   Sun Mar  1 02:30:00 PM CET 2026    as `date` prints it in an English locale
//   Sun Mar 1 14:30:00 2026 +0100      as Git prints it
//   Sun, 1 Mar 2026 14:30:00 +0100     RFC 2822
//   14:30, 2:30pm, yesterday 14:30     today, unless it says otherwise
//
// Thread-safe, provided that nothing modifies the environment.
#ifndef REPOTXN_ADMIN_BASE_CALENDAR_TIME_H_
#define REPOTXN_ADMIN_BASE_CALENDAR_TIME_H_

#include <optional>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"

namespace repotxn::admin {

// A server refuses a time without a zone, because it does not know the caller's. The zone of a
// process is the system's, or in TZ either a name or a POSIX rule such as JST-9.
enum class LocalTimes : bool { kRefused, kOfProcess };

// Returns nothing if `text` has none of these forms. An abbreviation other than UTC and GMT must be
// that of the local zone, since many stand for several zones.
//
// Errors: kInvalidArgument for a day or time that does not exist, a wrong weekday, a time of today
// that is still to come, and a local time that is refused, skipped, repeated or of an unknown TZ.
absl::StatusOr<std::optional<absl::Time>> ParseCalendarTime(absl::string_view text, absl::Time now,
                                                            LocalTimes local);

struct ZonedTime {
  absl::Time time;
  int offset = 0;  // Seconds east of UTC.
};

// Accepts only the forms that state a date, a time of day and an offset, and so depend on neither
// the clock nor the zone of this machine. Returns nothing for all else, or if there is no such
// time.
std::optional<ZonedTime> ParseZonedTime(absl::string_view text);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BASE_CALENDAR_TIME_H_
