#include "storage/text/text_file.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace repotxn::storage {
namespace {

using namespace std::string_literals;

// Returns the text, or the error.
std::string Decoded(const std::string& bytes) {
  const auto text = DecodeText(bytes);
  return text.ok() ? *text : std::string(text.status().message());
}

TEST(TextFileTest, LineEndingsAndAByteOrderMarkGiveTheSameText) {
  for (const char* bytes : {"a\tb\n\n\u00e0\U0001f600", "a\tb\r\n\r\n\u00e0\U0001f600",
                            "a\tb\r\r\u00e0\U0001f600", "\ufeffa\tb\n\r\n\u00e0\U0001f600"}) {
    EXPECT_EQ(Decoded(bytes), "a\tb\n\n\u00e0\U0001f600") << bytes;
  }
}

TEST(TextFileTest, RefusesOtherEncodingsWithTheLineAndARemedy) {
  const std::pair<std::string, int> cases[] = {
      {"\xff\xfez\0\n\0"s, 1}, {"\xfe\xff\0z\0\n"s, 1}, {"z\0\n\0"s, 1},
      {"a\r\n# caf\xe9\n", 2}, {"a\rb\n\x93z\x94", 3},  {"\n\xc0\xaf", 2},
      {"\xed\xa0\x80", 1},     {"\n\xe2\x82", 2},
  };
  for (const auto& [bytes, line] : cases) {
    EXPECT_THAT(Decoded(bytes),
                ::testing::StartsWith(absl::StrCat("line ", line, ": the text is not UTF-8")));
    EXPECT_THAT(Decoded(bytes), ::testing::HasSubstr("iconv"));
  }
  EXPECT_EQ(Decoded("a\r\n\x1a"), "line 2: remove the control character 0x1a");
}

TEST(TextFileTest, SpacesAreThoseOfUnicode) {
  EXPECT_EQ(NormalizeSpaces("\ufeffa\u00a0b\u200b\u3000\u00e0"), "a b \u00e0");
  EXPECT_EQ(StripSpaces("\t\u00a0a b\u00e0\u200b \r"), "a b\u00e0");
  EXPECT_EQ(StripSpaces("\xa0z\xa0"), "\xa0z\xa0");
  EXPECT_FALSE(IsUtf8("caf\xe9"));
  EXPECT_TRUE(IsUtf8("caf\u00e9"));
}

}  // namespace
}  // namespace repotxn::storage
