#include "admin/token_file.h"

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
      ParseTokenFile(WithSecret("writer-0123456789ab rw\n" + line)).status();
  EXPECT_TRUE(absl::IsInvalidArgument(status));
  EXPECT_THAT(status.ToString(), HasSubstr("line 2: "));
  EXPECT_THAT(status.ToString(), Not(HasSubstr("0123456789")));
}

TEST(TokenFileTest, ReadsNameAndRight) {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"$", " rw"},
      {"$ RO", " ro"},
      {"$ Rw", " rw"},
      {"$\tci\tRO\r\n", "ci ro"},
      {"$ rob", "rob rw"},
      {"$ r.smith", "r.smith rw"},
      {"$ ana@example.ro", "ana@example.ro rw"},
      {"$ B\u00edro", "B\u00edro rw"},
      {"$ reader rw", "reader rw"},
      {"$ #7 ro", "#7 ro"},
      {"$ ro # rw", " ro"},
      {"$ ci ro # until May", "ci ro"},
      {"\ufeff$ ro", " ro"},
      {"\ufeff#revoked-0123456789\n$ ro", " ro"}};
  for (const auto& [text, expected] : cases) {
    SCOPED_TRACE(text);
    ASSERT_OK_AND_ASSIGN(const auto entries, ParseTokenFile(WithSecret(text)));
    ASSERT_EQ(entries.size(), 1u);
    EXPECT_EQ(entries[0].token, kSecret);
    EXPECT_EQ(entries[0].name + (entries[0].right == Right::kAdmin ? " rw" : " ro"), expected);
  }
}

TEST(TokenFileTest, LineThatLooksReadOnlyNeverWrites) {
  for (const char* line :
       {"$ read-only", "$ ReadOnly", "$ r", "$ r/o", "$ r--", "$ alice,ro", "$ ci-ro", "$ #ro",
        "$ # read only", "$ [ro]", "$ \u201cro\u201d", "$ ro alice", "$ alice\u00a0ro",
        "$ alice\xa0ro", "$\u00a0ro", "$\u3000ro", "$:alice:ro", "$,ro alice", "$=ro"}) {
    ExpectTokenLineRefused(line);
  }
}

TEST(TokenFileTest, CommentNeverBecomesAToken) {
  for (const char* line : {";$", "//$ bob rw", "/*$*/", "\u00a0#$", "\u200b#$",
                           "[production-tokens]", "--------------------"}) {
    ExpectTokenLineRefused(line);
  }
  EXPECT_OK(ParseTokenFile("//8AbCdEfGhIjKlMnOp+ro0=").status());
}

TEST(TokenFileTest, RefusesQuotesDuplicatesAndOtherEncodings) {
  ExpectTokenLineRefused("\"$\" ro");
  ExpectTokenLineRefused("writer-0123456789ab ro");
  ExpectTokenLineRefused("$\rother-0123456789abc");
  ExpectTokenLineRefused(std::string("$ \0r\0o", 6));
}

TEST(TokenFileTest, ClientSkipsCommentsAndByteOrderMark) {
  ASSERT_OK_AND_ASSIGN(const std::string token,
                       FirstToken(WithSecret("\ufeff# ci\r\n\r\n$ ci ro\r\n")));
  EXPECT_EQ(token, kSecret);
  EXPECT_FALSE(FirstToken("# none\n").ok());
}

}  // namespace
}  // namespace repotxn::admin
