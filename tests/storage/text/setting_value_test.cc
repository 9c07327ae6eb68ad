#include "storage/text/setting_value.h"

#include <cstdint>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace repotxn::storage {
namespace {

TEST(SettingValueTest, ReadsSizes) {
  const std::pair<const char*, int64_t> cases[] = {
      {"4096", 4096},
      {"+010", 10},
      {"4,000", 4000},
      {"4,000,000,000", 4'000'000'000},
      {"4_000_000_000", 4'000'000'000},
      {"4 000 bytes", 4000},
      {"64M", 64 << 20},
      {"64k", 64 << 10},
      {"4 GiB", int64_t{4} << 30},
      {"4\u00a0gib", int64_t{4} << 30},
      {"1.5MiB", 3 << 19},
      {"2 MB", 2'000'000},
      {"9223372036854775807", INT64_MAX},
  };
  for (const auto& [text, bytes] : cases)
    EXPECT_EQ(ParseByteSize(text).value_or(-1), bytes) << text;
  for (const char* text :
       {"", "0", "-1", "GiB", ".", "4.000", "1,5", "0,500", "1,500 MiB", "1,00,000", "1,000 000",
        "1e9", "0x10", "4 GiBs", "1G 1M", "9223372036854775808", "8388608T"}) {
    EXPECT_FALSE(ParseByteSize(text).ok()) << text;
  }
}

TEST(SettingValueTest, ReadsDurations) {
  const auto parse = [](const char* text) {
    return ParseTimeSpan(text, absl::Hours(30 * 24), BareNumber::kSeconds);
  };
  const std::pair<const char*, int64_t> cases[] = {
      {"90", 90'000},          {"0", 0},
      {"500ms", 500},          {".5s", 500},
      {"30 s", 30'000},        {"30S", 30'000},
      {"5min", 300'000},       {"5M", 300'000},
      {"2 Minutes", 120'000},  {"1.5h", 5'400'000},
      {"1h30m", 5'400'000},    {"1d", 86'400'000},
      {"1d 12h", 129'600'000}, {"1w", 604'800'000},
      {"1mo", 2'592'000'000},  {"1 month", 2'592'000'000},
  };
  for (const auto& [text, milliseconds] : cases) {
    EXPECT_EQ(parse(text).value_or(absl::InfiniteDuration()), absl::Milliseconds(milliseconds))
        << text;
  }
  for (const char* text : {"", "s", "-1s", "inf", "1M", "1,5h", "1,500s", "1:30", "1h 30", "31d",
                           "2 months", "1.2.3s", "9223372036854775807w"}) {
    EXPECT_FALSE(parse(text).ok()) << text;
  }
}

// A repack must not take six months for six minutes, or 14 days for 14 seconds.
TEST(SettingValueTest, RefusesDoubtfulUnitsOfLongDurations) {
  const absl::Duration max = absl::Hours(36'500 * 24);
  EXPECT_FALSE(ParseTimeSpan("6M", max, BareNumber::kRefused).ok());
  for (const char* text : {"1m", "6 m", "1.5m", "1y6m", "1m2d", "1d30m", "1m1h", "9000M"}) {
    EXPECT_THAT(std::string(ParseTimeSpan(text, max, BareNumber::kRefused).status().message()),
                ::testing::HasSubstr("mo for months"))
        << text;
  }
  for (const char* text : {"90min", "1h30m", "1 hour 30 m", "89m60s"}) {
    EXPECT_EQ(ParseTimeSpan(text, max, BareNumber::kRefused).value_or(max), absl::Minutes(90))
        << text;
  }
  EXPECT_TRUE(ParseTimeSpan("1m", absl::Hours(30 * 24), BareNumber::kRefused).ok());
  EXPECT_FALSE(ParseTimeSpan("14", max, BareNumber::kRefused).ok());
  EXPECT_TRUE(ParseTimeSpan("0", max, BareNumber::kRefused).ok());
  EXPECT_EQ(ParseTimeSpan("36500d", max, BareNumber::kRefused).value_or(absl::ZeroDuration()), max);
}

TEST(SettingValueTest, ReadsSwitchesAndCounts) {
  for (const char* text : {"true", "True", "YES", "on", "1"}) {
    EXPECT_TRUE(ParseSwitch(text).value_or(false)) << text;
  }
  for (const char* text : {"false", "No", "OFF", "0"}) {
    EXPECT_FALSE(ParseSwitch(text).value_or(true)) << text;
  }
  for (const char* text : {"", "2", "true false"}) EXPECT_FALSE(ParseSwitch(text).ok()) << text;
  EXPECT_EQ(ParseCount("10,000", 1, 10'000).value_or(0), 10'000);
  for (const char* text : {"", "0", "10001", "1.000", "1k"}) {
    EXPECT_FALSE(ParseCount(text, 1, 10'000).ok()) << text;
  }
}

TEST(SettingValueTest, ExpandsOnlyALeadingTilde) {
  const auto home = ExpandHome("~");
  ASSERT_TRUE(home.ok());
  EXPECT_THAT(*home, ::testing::StartsWith("/"));
  EXPECT_EQ(ExpandHome("~/git").value_or(""), *home + "/git");
  EXPECT_THAT(ExpandHome("~root/git").value_or(""), ::testing::MatchesRegex("/.*/git"));
  EXPECT_EQ(ExpandHome("./~/git").value_or(""), "./~/git");
  EXPECT_FALSE(ExpandHome("~no such user/git").ok());
  EXPECT_EQ(ExpandHomeUnlessPresent("~no such user/git"), "~no such user/git");
}

}  // namespace
}  // namespace repotxn::storage
