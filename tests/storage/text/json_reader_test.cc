#include "storage/text/json_reader.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"

namespace repotxn::storage {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

// Returns the value as strict JSON, or the message of the fault.
std::string Reread(const std::string& text, bool ignore_name_case = false) {
  const auto value = ReadJson(text, {.depth_max = 3, .ignore_name_case = ignore_name_case});
  return value.has_value() ? value->dump() : value.error().message;
}

TEST(JsonReaderTest, AcceptsCommentsAndAByteOrderMark) {
  EXPECT_EQ(Reread("\ufeff// a\r{\"a\": [true, \"//\" /* , */ ]\r\n} // b"),
            R"({"a":[true,"//"]})");
}

TEST(JsonReaderTest, NamesWhatJsonDoesNotAllow) {
  const std::pair<const char*, const char*> cases[] = {
      {"[1,]", "a comma follows the last"},
      {"{\"a\":1,}", "a comma follows the last"},
      {"[1] # secret", "// or /* */ for comments"},
      {"[True]", "in lower case"},
      {"[\u00a01]", "plain spaces"},
      {"['secret']", "plain double quotes"},
      {"[\"secret", "missing closing quote"},
      {"[1 /* secret", "missing closing '*/'"},
      {"[\"secret\xe9\"]", "not UTF-8"},
      {"[1e999]", "out of range"},
      {"[[[[]]]]", "nested too deeply"},
  };
  for (const auto& [text, cause] : cases) {
    const std::string message = Reread(absl::StrCat("\r\n", text));
    EXPECT_THAT(message, StartsWith("line 2")) << text;
    EXPECT_THAT(message, HasSubstr(cause)) << text;
    EXPECT_THAT(message, ::testing::Not(HasSubstr("secret")));
  }
}

TEST(JsonReaderTest, LetterCaseOfNamesIsAnOption) {
  const std::string text = "{\"a\":1,\n\"A\":2}";
  EXPECT_EQ(Reread(text), R"({"a":1,"A":2})");
  EXPECT_EQ(Reread(text, /*ignore_name_case=*/true),
            "line 2: duplicate field, already set on line 1");
}

TEST(JsonReaderTest, GivesTheLineOfEveryValue) {
  JsonLines lines;
  const auto root = ReadJson("/* a\n */ {\"a\":\n[1\n, {\n\"b\": 2}],\n\"c\": null}",
                             {.depth_max = 3, .lines = &lines});
  ASSERT_TRUE(root.has_value());
  const nlohmann::ordered_json& a = root->at("a");
  EXPECT_EQ(lines,
            (JsonLines{{&a, 2}, {&a[0], 3}, {&a[1], 4}, {&a[1].at("b"), 5}, {&root->at("c"), 6}}));
}

}  // namespace
}  // namespace repotxn::storage
