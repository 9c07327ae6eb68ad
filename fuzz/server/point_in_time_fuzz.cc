// An accepted point has a text that names the same point at another time and without a time zone.
#include <cstdint>
#include <cstdlib>

#include "absl/time/time.h"
#include "server/admin/base/calendar_time.h"
#include "server/admin/base/point_in_time.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::admin::ParsePointInTime;
  const absl::string_view text(reinterpret_cast<const char*>(data), size);
  const absl::Time now = absl::FromUnixSeconds(1'772'375'400);
  static const bool has_zone = setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1) == 0;
  if (!has_zone) std::abort();
  const auto point = ParsePointInTime(text, now, repotxn::admin::LocalTimes::kOfProcess);
  const auto zoned = repotxn::admin::ParseZonedTime(text);
  if (zoned && std::abs(zoned->offset) >= 24 * 3600) std::abort();
  if (!point.ok()) return 0;
  if (point->lsn.has_value() == point->time.has_value()) std::abort();
  const auto again = ParsePointInTime(point->ToString(), absl::UnixEpoch());
  if (!again.ok() || *again != *point) std::abort();
  return 0;
}
