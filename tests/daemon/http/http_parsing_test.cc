#include <map>
#include <string>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/http/message_parser.h"
#include "server/http/url.h"

namespace repotxn::http {
namespace {

using ::testing::ElementsAre;
using ::testing::Pair;

// Describes the outcome of parsing `bytes` in pieces of `step`.
std::string ParseInPieces(const std::string& bytes, size_t step) {
  MessageParser parser(MessageParser::Kind::kRequest);
  std::string body;
  for (size_t at = 0; at < bytes.size(); at += step) {
    parser.Feed(absl::string_view(bytes).substr(at, step), &body);
  }
  if (parser.error()) return absl::StrCat(parser.error()->status);
  return parser.is_complete() ? absl::StrCat(body, "|", parser.TakeRest()) : "incomplete";
}

std::string HeaderFields(int count, size_t value_size) {
  std::string fields;
  for (int i = 0; i < count; ++i) {
    absl::StrAppend(&fields, "x", i, ": ", std::string(value_size, 'v'), "\r\n");
  }
  return fields;
}

TEST(MessageParserTest, GivesTheSameResultHoweverTheInputIsCut) {
  const std::string get = "GET / HTTP/1.1\r\n";
  const std::string post = "POST / HTTP/1.1\r\n";
  const std::string chunked = post + "Transfer-Encoding: chunked\r\n\r\n";
  const std::map<std::string, std::string> cases = {
      {get + "\r\nnext", "|next"},
      {"\r\n" + get + "\r\n", "|"},
      {post + "Content-Length: 2\r\n\r\nabc", "ab|c"},
      {post + "Content-Length: 4\r\n\r\nabc", "incomplete"},
      {chunked + "0\r\n\r\n", "|"},
      {chunked + "2;a=b\r\nab\r\n1\r\nc\r\n0\r\nHost: x\r\nHost: y\r\n\r\nd", "abc|d"},
      {chunked + "2\r\nabc\r\n0\r\n\r\n", "400"},
      {chunked + "fffffffffffffffff\r\n", "400"},
      {chunked + "1;" + std::string(kHeadBytesMax, 'a'), "400"},
      {chunked + "0\r\n" + HeaderFields(40, 1000), "400"},
      {"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", "400"},
      {post + "Transfer-Encoding: identity\r\nContent-Length: 1\r\n\r\na", "400"},
      {post + "Content-Length : 1\r\n\r\na", "400"},
      {get + "Host: a\r\nhost: b\r\n\r\n", "400"},
      {"GET / HTTP/1.1\n\n", "400"},
      {"PRI * HTTP/2.0\r\n\r\n", "400"},
      {"\x16\x03\x01", "400"},
      {get + HeaderFields(100, 1) + "\r\n", "|"},
      {get + HeaderFields(101, 1) + "\r\n", "431"},
      {get + HeaderFields(1, kHeadBytesMax - 24) + "\r\n", "|"},
      {get + HeaderFields(1, kHeadBytesMax - 23) + "\r\n", "431"},
      {"GET /" + std::string(kTargetBytesMax - 1, 'a') + " HTTP/1.1\r\n\r\n", "|"},
      {"GET /" + std::string(kTargetBytesMax, 'a') + " HTTP/1.1\r\n\r\n", "414"},
      {"GET /" + std::string(kHeadBytesMax, 'a'), "414"},
  };
  for (const auto& [bytes, expected] : cases) {
    for (const size_t step : {size_t{1}, size_t{7}, bytes.size()}) {
      if (step == 1 && bytes.size() > 1000) continue;
      EXPECT_EQ(ParseInPieces(bytes, step), expected) << bytes.substr(0, 80) << " by " << step;
    }
  }
}

TEST(MessageParserTest, KeepsHeaderValuesAsSent) {
  MessageParser parser(MessageParser::Kind::kRequest);
  std::string body;
  parser.Feed("GET / HTTP/1.1\r\nIdempotency-Key:  a%41+b \r\nidempotency-key: c\r\n\r\n", &body);
  EXPECT_THAT(parser.head().headers, ElementsAre(Pair("idempotency-key", "a%41+b")));
}

TEST(MessageParserTest, OnlyAResponseWithoutALengthEndsWithTheConnection) {
  for (const bool has_length : {false, true}) {
    MessageParser parser(MessageParser::Kind::kResponse);
    std::string body;
    parser.Feed(
        absl::StrCat("HTTP/1.0 200 OK\r\n", has_length ? "Content-Length: 9\r\n" : "", "\r\nabc"),
        &body);
    EXPECT_FALSE(parser.is_complete());
    parser.FeedEnd();
    EXPECT_EQ(parser.is_complete(), !has_length);
    EXPECT_EQ(body, "abc");
  }
}

TEST(MessageParserTest, AValueCannotAddAField) {
  EXPECT_EQ(ResponseHead(404, {{"A", "b\r\nC: d"}}),
            "HTTP/1.1 404 Not Found\r\nA: b  C: d\r\n\r\n");
}

TEST(UrlTest, DecodesTargetsWithoutLosingAnything) {
  const Target target = DecodeTarget("/a+b%20c%zz%4?k=a=b?c&k=2&&x+y=%u0041%2B+&flag&e=%41");
  EXPECT_EQ(target.path, "/a+b c%zz%4");
  EXPECT_THAT(target.query, ElementsAre(Pair("e", "A"), Pair("flag", ""), Pair("k", "a=b?c"),
                                        Pair("x y", "%u0041+ ")));
  EXPECT_EQ(OriginForm("http://host:1/a?b"), "/a?b");
  EXPECT_EQ(OriginForm("//host/a"), "//host/a");
}

TEST(UrlTest, ParsesOnlyPlainHttpAndHttpsUrls) {
  const std::map<std::string, std::string> valid = {{"https://a.example", "a.example 443 /"},
                                                    {"HTTP://a:81?x=1", "a:81 81 /?x=1"},
                                                    {"http://[::1]/p", "[::1] 80 /p"},
                                                    {"https://[::1]:80/", "[::1]:80 80 /"}};
  for (const auto& [text, expected] : valid) {
    const absl::StatusOr<Url> url = ParseUrl(text);
    ASSERT_TRUE(url.ok()) << text;
    EXPECT_EQ(absl::StrCat(url->Authority(), " ", url->port, " ", url->target), expected);
  }
  for (const char* text :
       {"", "a:80", "ftp://a", "http://", "http://:80", "http://a:", "http://a:0", "http://a:65536",
        "http://a:+1", "http://u@a", "http://a/#f", "http://a/b c", "http://[::1", "http://[a]",
        "http://::1"}) {
    EXPECT_FALSE(ParseUrl(text).ok()) << text;
  }
}

}  // namespace
}  // namespace repotxn::http
