#include "admin/base/point_in_time.h"

#include <optional>
#include <string>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace repotxn::admin {
namespace {

// The canonical text, or the error. It is 2026-03-01T14:30:00Z.
std::string ParsedPoint(const std::string& text,
                        std::optional<absl::TimeZone> local = absl::FixedTimeZone(3600)) {
  const auto point = ParsePointInTime(text, absl::FromUnixSeconds(1'772'375'400), local);
  return point.ok() ? point->ToString() : point.status().ToString();
}

TEST(PointInTimeTest, AcceptsTheUsualSpellings) {
  const std::pair<const char*, const char*> cases[] = {
      {" 57 ", "57"},
      {"0123456789abcdef0123456789abcdef.57", "0123456789abcdef0123456789abcdef.57"},
      {"2026-03-01T14:30:00.250000Z", "2026-03-01T14:30:00.25Z"},
      {"2026-03-01 14:30:00 -0230", "2026-03-01T17:00:00Z"},
      {"2026-03-01T14:30:00,5+02:00", "2026-03-01T12:30:00.5Z"},
      {"2026-03-01 14:30 UTC", "2026-03-01T14:30:00Z"},
      {"2026-03-01 14:30", "2026-03-01T13:30:00Z"},
      {"2026-03-01", "2026-02-28T23:00:00Z"},
      {"@1772375400.1234567899", "2026-03-01T14:30:00.123456789Z"},
      {"2 hours ago", "2026-03-01T12:30:00Z"},
      {"2.hours.ago", "2026-03-01T12:30:00Z"},
      {"1.5h", "2026-03-01T13:00:00Z"},
      {"Now", "2026-03-01T14:30:00Z"},
  };
  for (const auto& [text, canonical] : cases) EXPECT_EQ(ParsedPoint(text), canonical) << text;
}

TEST(PointInTimeTest, RefusesWhatIsMalformedOrAmbiguous) {
  for (const char* text : {"", "-1", "1.5", "5 ago", "2M", "14:30", "03/01/2026", "2026-02-30",
                           "2026-03-01T24:00", "2026-03-01T14", "2026-03-01T14:30+25", "1969-12-31",
                           "9999-01-01", "@", "@1772375400000", "18446744073709551616"}) {
    EXPECT_THAT(ParsedPoint(text), ::testing::StartsWith("INVALID_ARGUMENT")) << text;
  }
  EXPECT_THAT(ParsedPoint("2026-03-01 14:30", std::nullopt), ::testing::HasSubstr("time zone"));
  absl::TimeZone berlin;
  if (!absl::LoadTimeZone("Europe/Berlin", &berlin)) GTEST_SKIP() << "no time zone database";
  for (const char* text : {"2026-03-29 02:30", "2026-10-25 02:30"}) {
    EXPECT_THAT(ParsedPoint(text, berlin), ::testing::HasSubstr("skips or repeats")) << text;
  }
}

}  // namespace
}  // namespace repotxn::admin
