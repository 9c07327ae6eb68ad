// Parses TIME|LSN, the argument that names a point in the history of a store.
//
//   57                           an LSN
//   <32 hex digits>.57           an LSN of that incarnation (server/admin/base/position.h)
//   2026-03-01 14:30, 14:30      a date or a time of day (server/admin/base/calendar_time.h)
//   @1772375400.25               seconds since 1970; also Git's raw form, 1772375400 +0100
//   2 hours ago, 2h, 1d 12h, now relative to the present
//   yesterday                    24 hours ago, as in Git
//
// All functions are thread-safe.
#ifndef REPOTXN_ADMIN_POINT_IN_TIME_H_
#define REPOTXN_ADMIN_POINT_IN_TIME_H_

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "server/admin/base/calendar_time.h"
#include "storage/id128.h"
#include "wal/lsn.h"

namespace repotxn::admin {

// Exactly one of `lsn` and `time` is set.
struct PointInTime {
  std::optional<wal::Lsn> lsn{};
  std::optional<absl::Time> time{};      // in the years 1970 to 2261, in whole nanoseconds
  std::optional<StoreId> incarnation{};  // only with `lsn`

  // kFailedPrecondition if the point names an incarnation other than `actual`.
  absl::Status CheckIncarnation(const StoreId& actual) const;
  // A text that parses to this point at any time and in any time zone.
  std::string ToString() const;

  friend bool operator==(const PointInTime&, const PointInTime&) = default;
};

// Returns kInvalidArgument for malformed text, and the errors of ParseCalendarTime().
absl::StatusOr<PointInTime> ParsePointInTime(absl::string_view text, absl::Time now,
                                             LocalTimes local = LocalTimes::kRefused);

// For a command line: parses `text` with this machine's clock and time zone.
absl::StatusOr<PointInTime> ParseLocalPointInTime(absl::string_view text);
// The same, followed by ToString().
absl::StatusOr<std::string> ResolvePointInTime(absl::string_view text);

}  // namespace repotxn::admin

#endif  // REPOTXN_ADMIN_POINT_IN_TIME_H_
