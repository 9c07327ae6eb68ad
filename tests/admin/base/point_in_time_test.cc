#include "server/admin/base/point_in_time.h"

#include <cstdlib>
#include <ctime>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace repotxn::admin {
namespace {

// Sets TZ for its lifetime.
class ScopedZone {
 public:
  explicit ScopedZone(const char* zone) {
    if (const char* const value = std::getenv("TZ")) usual_ = value;
    setenv("TZ", zone, 1);
  }
  ~ScopedZone() {
    usual_ ? setenv("TZ", usual_->c_str(), 1) : unsetenv("TZ");
    tzset();
  }

 private:
  std::optional<std::string> usual_;
};

// The canonical text, or the error. It is 2026-03-01T14:30:00Z.
std::string ParsedPoint(const std::string& text, const char* zone = "CET-1",
                        LocalTimes local = LocalTimes::kOfProcess) {
  const ScopedZone scoped(zone);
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
      {"Sun Mar  1 14:30:00 UTC 2026", "2026-03-01T14:30:00Z"},
      {"Sun Mar  1 02:30:00 PM CET 2026", "2026-03-01T13:30:00Z"},
      {"Sun 01 Mar 2026 12:30:00 AM CET", "2026-02-28T23:30:00Z"},
      {"Sun  1 Mar 14:30:00 +0545 2026", "2026-03-01T08:45:00Z"},
      {"Sun Mar  1 14:30:00 -03 2026", "2026-03-01T17:30:00Z"},
      {"Sun, 01 Mar 2026 14:30:00 +0200", "2026-03-01T12:30:00Z"},
      {"Sunday, March 01, 2026 PM02:30:00 CET", "2026-03-01T13:30:00Z"},
      {"Sunday, 01 March, 2026 02:30:00 PM CET", "2026-03-01T13:30:00Z"},
      {"Sun 2026-03-01 14:30:00 CET", "2026-03-01T13:30:00Z"},
      {"2026-03-01t14:30:00z", "2026-03-01T14:30:00Z"},
      {"2026-03-01\u00a02:30\u202fpm", "2026-03-01T13:30:00Z"},
      {"2026-03-01 -05:00", "2026-03-01T05:00:00Z"},
      {"2016-12-31T23:59:60Z", "2017-01-01T00:00:00Z"},
      {"March 1, 2026", "2026-02-28T23:00:00Z"},
      {"1 mar 2026 14:30", "2026-03-01T13:30:00Z"},
      {"March 1,2026", "2026-02-28T23:00:00Z"},
      {"14:30 today", "2026-03-01T13:30:00Z"},
      {"2:30pm", "2026-03-01T13:30:00Z"},
      {"14:30 yesterday", "2026-02-28T13:30:00Z"},
      {"2026-03-01 14:30:00 CET", "2026-03-01T13:30:00Z"},
      {"Sun Mar 1 14:30:00 2026 -0800", "2026-03-01T22:30:00Z"},
      {"Sun Mar 1 14:30:00 2026", "2026-03-01T13:30:00Z"},
      {"1772375400 +0100", "2026-03-01T14:30:00Z"},
      {"1 year, 2 months ago", "2024-12-31T14:30:00Z"},
      {"6 min", "2026-03-01T14:24:00Z"},
      {"1mo", "2026-01-30T14:30:00Z"},
      {"yesterday", "2026-02-28T14:30:00Z"},
      {"14:30", "2026-03-01T13:30:00Z"},
      {"9:05:10 UTC", "2026-03-01T09:05:10Z"},
      {"today 12pm", "2026-03-01T11:00:00Z"},
      {"Yesterday 23:50", "2026-02-28T22:50:00Z"},
  };
  for (const auto& [text, canonical] : cases) EXPECT_EQ(ParsedPoint(text), canonical) << text;
}

TEST(PointInTimeTest, RefusesWhatIsMalformedOrAmbiguous) {
  for (const char* text : {"", "-1", "1.5", "5 ago", "2M", "1430z", "03/01/2026", "2026-02-30",
                           "2026-03-01T24:00", "2026-03-01T14", "2026-03-01T14:30+25", "1969-12-31",
                           "9999-01-01", "@", "@1772375400000", "18446744073709551616"}) {
    EXPECT_THAT(ParsedPoint(text), ::testing::StartsWith("INVALID_ARGUMENT")) << text;
  }
  for (const char* text : {"15:31", "24:00", "13:00 pm", "today", "Mar 1 14:30", "20260301 +0100",
                           "Mon Mar 1 14:30:00 2026", "Sun Mar 1 14:30:00 CST 2026", "14:30 15:00",
                           "yesterday 2026-03-01", "2026-03-01 14:30 CET +0200", "Feb 29 2026"}) {
    EXPECT_THAT(ParsedPoint(text), ::testing::StartsWith("INVALID_ARGUMENT")) << text;
  }
  for (const char* text :
       {"01-03-2026", "01-03-26", "01.03.2026", "1 Mar 26", "Mar 2026", "2026-03-01-14:30",
        "2026-03-01T14-15", "2026-03-01T", "2026-03-01 14:3", "2026-03-01 14:75", "2026-03-411:00",
        "2026-03-01 14:30.5", "2026-03-01 14:30:61", "2026-03-01 14:30 UTC+01", "0:30 am",
        "Sun 14:30", "2026-04-31"}) {
    EXPECT_THAT(ParsedPoint(text), ::testing::StartsWith("INVALID_ARGUMENT")) << text;
  }
  EXPECT_THAT(ParsedPoint("03/01/2026"), ::testing::HasSubstr("YYYY-MM-DD"));
  for (const char* text : {"2026-03-01 14:30", "14:30"}) {
    EXPECT_THAT(ParsedPoint(text, "CET-1", LocalTimes::kRefused),
                ::testing::HasSubstr("time zone"));
  }
  absl::TimeZone berlin;
  if (!absl::LoadTimeZone("Europe/Berlin", &berlin)) GTEST_SKIP() << "no time zone database";
  for (const char* text : {"2026-03-29 02:30", "2026-10-25 02:30"}) {
    EXPECT_THAT(ParsedPoint(text, "Europe/Berlin"), ::testing::HasSubstr("skips or repeats"))
        << text;
  }
}

// The expected times are those of GNU date.
TEST(PointInTimeTest, FollowsPosixRules) {
  const char* const berlin = "CET-1CEST,M3.5.0,M10.5.0/3";
  const char* const sydney = "AEST-10AEDT,M10.1.0,M4.1.0/3";
  const std::tuple<const char*, const char*, const char*> cases[] = {
      {"JST-9", "2026-03-01 14:30", "2026-03-01T05:30:00Z"},
      {"UTC+3", "2026-03-01 14:30", "2026-03-01T17:30:00Z"},
      {"<+0545>-5:45", "2026-03-01 14:30", "2026-03-01T08:45:00Z"},
      {"<+13>-13", "1:00", "2026-03-01T12:00:00Z"},
      {berlin, "2026-03-29 01:59", "2026-03-29T00:59:00Z"},
      {berlin, "2026-03-29 02:00", "skips or repeats"},
      {berlin, "2026-03-29 03:00", "2026-03-29T01:00:00Z"},
      {berlin, "2026-10-25 02:30", "skips or repeats"},
      {berlin, "Sun Oct 25 02:30:00 CEST 2026", "2026-10-25T00:30:00Z"},
      {berlin, "Sun Oct 25 02:30:00 CET 2026", "2026-10-25T01:30:00Z"},
      {berlin, "2026-03-29 02:30 CET", "skips or repeats"},
      {"AMT4", "Sun Mar  1 02:30:00 AMT 2026", "2026-03-01T06:30:00Z"},
      {sydney, "2026-01-01 00:00", "2025-12-31T13:00:00Z"},
      {sydney, "2026-07-01 00:00", "2026-06-30T14:00:00Z"},
      {"AAA5BBB", "2026-03-08 03:00", "2026-03-08T07:00:00Z"},
      {"AAA0BBB-2,J60,J300", "2024-02-29 12:00", "2024-02-29T12:00:00Z"},
      {"AAA0BBB-2,59,300", "2024-02-29 12:00", "2024-02-29T10:00:00Z"},
  };
  for (const auto& [rule, text, expected] : cases) {
    EXPECT_THAT(ParsedPoint(text, rule), ::testing::HasSubstr(expected)) << rule << " " << text;
  }
  for (const char* rule :
       {"file:Asia/Tokyo", "Fixed/UTC+02:00:00", "JST", "J-9", "JST-25", "<+03-3",
        "CET-1CEST,M3.5.0", "CET-1 ", "CET-1CEST,M13.5.0,M10.5.0", "CET-1CEST,J0,J9"}) {
    EXPECT_THAT(ParsedPoint("2026-03-01", rule), ::testing::HasSubstr("TZ is")) << rule;
  }
}

TEST(PointInTimeTest, AnUnusableZoneIsNotTakenForUtc) {
  const ScopedZone scoped("JST-9");
  EXPECT_EQ(ResolvePointInTime("2026-03-01 14:30").value_or(""), "2026-03-01T05:30:00Z");
  setenv("TZ", "Europe/Berlinn", 1);
  EXPECT_THAT(ResolvePointInTime("2026-03-01 14:30").status().ToString(),
              ::testing::HasSubstr("TZ is \"Europe/Berlinn\""));
  EXPECT_TRUE(ResolvePointInTime("2026-03-01 14:30Z").ok());
}

}  // namespace
}  // namespace repotxn::admin
