// A time zone as the variable TZ describes it: a name from the time zone database, or a POSIX rule
// such as JST-9 or CET-1CEST,M3.5.0,M10.5.0/3, which Abseil cannot load.
// Immutable. Thread-safe, provided that nothing modifies the environment.
#ifndef REPOTXN_ADMIN_BASE_LOCAL_ZONE_H_
#define REPOTXN_ADMIN_BASE_LOCAL_ZONE_H_

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/civil_time.h"
#include "absl/time/time.h"

namespace repotxn::admin {

class LocalZone {
 public:
  struct Reading {
    int offset = 0;  // Seconds east of UTC.
    std::string abbreviation;
  };

  explicit LocalZone(absl::TimeZone zone);
  // Reads no file. kInvalidArgument if `text` is not a POSIX rule.
  static absl::StatusOr<LocalZone> FromRule(absl::string_view text);
  // kInvalidArgument if TZ is neither a known zone nor a rule. The C library would use UTC then.
  static absl::StatusOr<LocalZone> OfProcess();

  Reading At(absl::Time time) const { return read_(time); }
  absl::CivilSecond ClockAt(absl::Time time) const;
  // When the clock shows `clock`: never if it skips that time, and twice if it repeats it.
  std::vector<absl::Time> TimesOf(absl::CivilSecond clock) const;

 private:
  LocalZone(std::function<Reading(absl::Time)> read, std::vector<int> offsets)
      : read_(std::move(read)), offsets_(std::move(offsets)) {}

  std::function<Reading(absl::Time)> read_;
  std::vector<int> offsets_;  // All those of a rule; none for a zone from the database.
};

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_BASE_LOCAL_ZONE_H_
