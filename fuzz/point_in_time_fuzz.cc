// An accepted point has a text that names the same point at another time and without a time zone.
#include <cstdint>
#include <cstdlib>

#include "absl/time/time.h"
#include "admin/base/point_in_time.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using repotxn::admin::ParsePointInTime;
  const auto point =
      ParsePointInTime({reinterpret_cast<const char*>(data), size},
                       absl::FromUnixSeconds(1'772'375'400), absl::FixedTimeZone(3600));
  if (!point.ok()) return 0;
  if (point->lsn.has_value() == point->time.has_value()) std::abort();
  const auto again = ParsePointInTime(point->ToString(), absl::UnixEpoch());
  if (!again.ok() || *again != *point) std::abort();
  return 0;
}
