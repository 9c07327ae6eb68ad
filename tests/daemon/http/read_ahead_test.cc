#include "server/daemon/http/read_ahead.h"

#include <string>

#include "gtest/gtest.h"
#include "objects/git_child.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"

namespace repotxn::daemon {
namespace {

TEST(ReadAheadTest, YieldsTheSameBodyWhereverItStops) {
  const testing::TempDirectory directory;
  std::string text;
  for (int i = 0; text.size() < 700'000; ++i) text += std::to_string(i);
  for (const std::string& path : {directory.path(), directory.path() + "/absent"}) {
    for (int reads : {0, 1, 2, 5}) {
      const BodyReader body = objects::TextSource(text);
      const BodyReader whole = ReadAhead(body, path, [&reads] { return reads-- > 0; });
      ASSERT_OK_AND_ASSIGN(const std::string read, ReadText(whole, text.size()));
      EXPECT_TRUE(read == text) << path;
    }
  }
}

TEST(ReadAheadTest, KeepsTheErrorThatEndedTheBody) {
  const BodyReader broken = [](absl::Span<char>) { return absl::InvalidArgumentError("cut off"); };
  const BodyReader whole = ReadAhead(broken, "", [] { return true; });
  EXPECT_TRUE(absl::IsInvalidArgument(ReadText(whole, 10).status()));
}

}  // namespace
}  // namespace repotxn::daemon
