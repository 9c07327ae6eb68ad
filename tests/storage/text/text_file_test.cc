#include "storage/text/text_file.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace repotxn::storage {
namespace {

// Returns "number:text|" for each line, or the error.
std::string DescribeTextLines(const std::string& bytes) {
  const auto lines = DecodeTextLines(bytes);
  if (!lines.ok()) return std::string(lines.status().message());
  std::string out;
  for (const TextLine& line : *lines) absl::StrAppend(&out, line.number, ":", line.text, "|");
  return out;
}

std::string Utf16Bytes(const std::u16string& text, bool is_big_endian) {
  std::string bytes;
  for (const char16_t unit : text) {
    const auto high = static_cast<char>(unit >> 8);
    const auto low = static_cast<char>(unit & 0xff);
    bytes += is_big_endian ? std::string{high, low} : std::string{low, high};
  }
  return bytes;
}

TEST(TextFileTest, EncodingsAndLineEndingsGiveTheSameLines) {
  for (const std::string& bytes : {
           std::string("a b\n\n\u00e0\U0001f600\n"),
           std::string("a b\r\n\r\n\u00e0\U0001f600\r\n\x1a"),
           std::string("a b\r\r\u00e0\U0001f600"),
           std::string("a b\r\r\n\r\r\n\u00e0\U0001f600"),
           std::string("\ufeffa b\n\n\ufeff\u00e0\U0001f600"),
           std::string("\ta\u00a0b\u200b \n\u3000\n\u00e0\U0001f600\u00a0"),
           std::string("a\xa0"
                       "b\n\n\u00e0\U0001f600"),
           Utf16Bytes(u"\ufeffa b\r\n\r\n\u00e0\U0001f600\r\n", /*is_big_endian=*/false),
           Utf16Bytes(u"\ufeffa b\r\n\r\n\u00e0\U0001f600\r\n", /*is_big_endian=*/true),
       }) {
    EXPECT_EQ(DescribeTextLines(bytes), "1:a b|3:\u00e0\U0001f600|") << bytes;
  }
}

TEST(TextFileTest, KeepsBytesOfALegacyEncoding) {
  EXPECT_EQ(DescribeTextLines("# caf\xe9\n"), "1:# caf\xe9|");
  EXPECT_FALSE(IsUtf8("caf\xe9"));
  EXPECT_TRUE(IsUtf8("caf\u00e9"));
}

TEST(TextFileTest, NamesTheLineThatCannotBeRead) {
  const std::string first_line = Utf16Bytes(u"\ufeffa\r\n", /*is_big_endian=*/false);
  const std::pair<std::string, const char*> cases[] = {
      {std::string("a\r\nb\0", 5), "line 2: found a NUL byte"},
      {Utf16Bytes(u"a\n", /*is_big_endian=*/false), "line 1: found a NUL byte"},
      {first_line + "b", "line 2: found broken UTF-16"},
      {first_line + "b = 1\n", "line 2: found broken UTF-16"},
      {first_line + "\x01\xd8", "line 2: found broken UTF-16"},
  };
  for (const auto& [bytes, message] : cases) {
    EXPECT_THAT(DescribeTextLines(bytes), ::testing::StartsWith(message));
  }
}

}  // namespace
}  // namespace repotxn::storage
