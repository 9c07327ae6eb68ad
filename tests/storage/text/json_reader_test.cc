#include "storage/text/json_reader.h"

#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"

namespace repotxn::storage {
namespace {

// Returns the value as strict JSON, or the line and cause of the fault.
std::string Reread(const std::string& text, JsonReadOptions options = {}) {
  options.depth_max = 3;
  nlohmann::ordered_json value;
  const auto fault = ReadJson(text, options, &value);
  return fault ? absl::StrCat(fault->line, ": ", fault->cause) : value.dump();
}

TEST(JsonReaderTest, TrailingCommasAreAnOption) {
  const std::string text = "{\"a\": [True, \",]\", /* , */ ], # b\n}";
  EXPECT_EQ(Reread(text, {.allow_trailing_commas = true}), R"({"a":[true,",]"]})");
  EXPECT_THAT(Reread(text), ::testing::StartsWith("1: unexpected ']'"));
  for (const char* const empty : {"[,]", "{,}", "[1,,]", "{\"a\":,}"}) {
    EXPECT_THAT(Reread(empty, {.allow_trailing_commas = true}), ::testing::StartsWith("1: unexp"));
  }
}

TEST(JsonReaderTest, LetterCaseOfNamesIsAnOption) {
  const std::string text = "{\"a\":1,\n\"A\":2}";
  EXPECT_EQ(Reread(text), R"({"a":1,"A":2})");
  EXPECT_EQ(Reread(text, {.ignore_name_case = true}), "2: duplicate field");
}

TEST(JsonReaderTest, GivesTheLineOfEveryValue) {
  std::vector<int> lines;
  Reread("/* a\n */ {\"a\":\n[1\n, {\n\"b\": 2}],\n\"c\": null}", {.lines = &lines});
  EXPECT_THAT(lines, ::testing::ElementsAre(2, 2, 3, 4, 5, 6));
}

TEST(JsonReaderTest, PointsToTheStartOfAnUnclosedComment) {
  EXPECT_EQ(Reread("[1,\n/* a\n2]"), "2: invalid comment; missing closing '*/'");
}

}  // namespace
}  // namespace repotxn::storage
