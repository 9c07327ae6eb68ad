#include "server/admin/base/token_file.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/status_matchers.h"

namespace repotxn::admin {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

constexpr char kSecret[] = "reader-0123456789ab";

std::string WithSecret(const std::string& text) {
  return absl::StrReplaceAll(text, {{"$", kSecret}});
}

// Parses `line` as the second line of a file. "$" stands for the token.
void ExpectTokenLineRefused(const std::string& line) {
  SCOPED_TRACE(line);
  const absl::Status status =
      ParseTokenFile(WithSecret("writer-0123456789ab admin\n" + line)).status();
  EXPECT_TRUE(absl::IsInvalidArgument(status));
  EXPECT_THAT(status.ToString(), HasSubstr("line 2: "));
  EXPECT_THAT(status.ToString(), Not(HasSubstr("0123456789")));
}

// "name right [prefix]"
std::string Summary(const TokenEntry& entry) {
  const char* const right = entry.right == Right::kRead   ? " ro"
                            : entry.right == Right::kPush ? " push"
                                                          : " admin";
  return entry.name + right + (entry.prefix.is_whole_store() ? "" : " " + entry.prefix.path());
}

TEST(TokenFileTest, ReadsNameAndRight) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"$ RO", " ro"},
      {"$\tci\tRO\r\n", "ci ro"},
      {"$ ana@example.ro push", "ana@example.ro push"},
      {"$ B\u00edro push", "B\u00edro push"},
      {"$ 'rw' push", "rw push"},
      {"$ ro # rw", " ro"},
      {"$ ci ro # until May", "ci ro"},
      {"\ufeff$ ro", " ro"},
      {"$\u00a0ro", " ro"},
      {"\u200b#revoked-0123456789\r; note\r$ ro", " ro"},
      {"\"$\" 'Ana B' \"RO\"", "Ana B ro"},
      {"$ o'brien ro# it's new", "o'brien ro"},
      {"$ ci ro ; until May", "ci ro"},
      {"$ PUSH", " push"},
      {"$ bob Admin", "bob admin"},
      {"$ admin", "admin admin"},
      {"$ admin ro", "admin ro"},
      {"$ ci-push push", "ci-push push"},
      {"$ ci/deploy ro", "ci/deploy ro"},
      {"$ \"ci/deploy\" push", "ci/deploy push"},
      {"$ push team/", " push team"},
      {"$ '#7' ro team/", "#7 ro team"},
      {"$ bob admin /Org/team/* # lead", "bob admin Org/team"},
      {"$ bob push team/app", "bob push team/app"},
      {"\ufeff#revoked-0123456789\n$ ro", " ro"}};
  for (const auto& [text, expected] : cases) {
    SCOPED_TRACE(text);
    ASSERT_OK_AND_ASSIGN(const auto entries, ParseTokenFile(WithSecret(text)));
    ASSERT_EQ(entries.size(), 1u);
    EXPECT_EQ(entries[0].token, kSecret);
    EXPECT_EQ(Summary(entries[0]), expected);
  }
}

TEST(TokenFileTest, EveryLineStatesItsRight) {
  for (const char* line :
       {"$", "$ bob", "$ 'bob'", "$ bob # admin", "$ # admin", "$ #was admin", "$ ; admin team/",
        "$ rw", "$ Rw", "$ bob rw", "$ bob 'rw'", "$ bob rw# note", "$ admin rw", "$ rw admin",
        "$ push rw", "$ rw team/", "$ bob rw team/app"}) {
    ExpectTokenLineRefused(line);
  }
  EXPECT_THAT(ParseTokenFile(WithSecret("$ bob rw")).status().ToString(), HasSubstr("write push"));
  EXPECT_THAT(ParseTokenFile(WithSecret("$ bob")).status().ToString(), HasSubstr("ro|push|admin"));
}

TEST(TokenFileTest, LineThatLooksReadOnlyNeverWrites) {
  for (const char* line :
       {"$ read-only", "$ ReadOnly", "$ r", "$ r/o", "$ r--", "$ alice,ro", "$ ci-ro", "$ #ro",
        "$ # read only", "$ [ro]", "$ \u201cro\u201d", "$ ro alice", "$ ro rw", "$ ro admin",
        "$ alice # read only", "$:alice:ro", "$,ro alice", "$=ro"}) {
    ExpectTokenLineRefused(line);
  }
}

TEST(TokenFileTest, CommentNeverBecomesAToken) {
  for (const char* line : {";$ ro", "//$ bob push", "/*$*/ ro", "[production-tokens] ro",
                           "-------------------- admin"}) {
    ExpectTokenLineRefused(line);
  }
  EXPECT_OK(ParseTokenFile("//8AbCdEfGhIjKlMnOp+ro0= ro").status());
}

TEST(TokenFileTest, RestrictionIsNeverDropped) {
  for (const char* line :
       {"$ push-only", "$ bob,push", "$:bob:push", "$ bob # push", "$ push bob", "$ push admin",
        "$ team/", "$ bob team/", "$ team/ rw", "$ team/app push", "$ bob push team",
        "$ bob push a/ b/", "$ bob push /", "$ bob push a/../b", "$ bob push prefix=team/",
        "$ bob push team/app.git"}) {
    ExpectTokenLineRefused(line);
  }
}

TEST(TokenFileTest, RefusesUtf16AndNamesTheFile) {
  std::string text = "\xff\xfe";
  for (const char c : WithSecret("$ alice ro\r\n")) text += {c, '\0'};
  for (const std::string& bytes : {text, text.substr(2)}) {
    EXPECT_THAT(ParseTokenFile(bytes, "etc/tokens").status().ToString(),
                HasSubstr("token file etc/tokens, line 1: the text is not UTF-8"));
  }
}

TEST(TokenFileTest, RefusesMisplacedTokensDuplicatesAndOtherEncodings) {
  for (const char* line : {"\"$ ro", "\"$ alice ro\"", "$, alice, ro", "$,bob,rw", "$ Ana B ro",
                           "alice-the-reader-of-all $ ro", "writer-0123456789ab ro"}) {
    ExpectTokenLineRefused(line);
  }
  ExpectTokenLineRefused(std::string("$ \0r\0o", 6));
  for (const char* line :
       {"$ alice\xa0ro", "$ B\xedro push", "\u201c$\u201d ro", "\u00ab$\u00bb ro"}) {
    ExpectTokenLineRefused(line);
  }
}

TEST(TokenFileTest, ClientSkipsCommentsAndByteOrderMark) {
  ASSERT_OK_AND_ASSIGN(const std::string token,
                       FirstToken(WithSecret("\ufeff# ci\r\n\r\n'$' ci ro\r\n")));
  EXPECT_EQ(token, kSecret);
  EXPECT_FALSE(FirstToken("# none\n").ok());
}

}  // namespace
}  // namespace repotxn::admin
