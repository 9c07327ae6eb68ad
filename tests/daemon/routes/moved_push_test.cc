// A push to the old path of a moved repository creates nothing.
#include <fstream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/daemon/route_cases.h"
#include "tests/daemon/served_store.h"

namespace repotxn::testing {
namespace moved_push_test {

using ::testing::HasSubstr;

constexpr const char* kRoot = "root-token-0123456789";
constexpr const char* kTeam = "team-token-0123456789";

class MovedPushTest : public ServedStore {
 protected:
  void SetUp() override {
    options_.token_file = store_.path() + "/tokens";
    std::ofstream(options_.token_file) << kRoot << " root admin\n" << kTeam << " ann push team/\n";
    ASSERT_NO_FATAL_FAILURE(Serve());
    git_.Init("work");
    tip_ = git_.Commit("work", "file", "text");
    ASSERT_TRUE(Push(kTeam).ok());
  }
  GitOutcome Push(const char* token) const {
    const std::string url =
        absl::StrReplaceAll(Url("team/old"), {{"//", absl::StrCat("//user:", token, "@")}});
    return git_.Run("work", {"push", url, "HEAD:refs/heads/main"});
  }
  std::string Send(const std::string& request, const char* token = kRoot) const {
    return RawExchange(port(), daemon::RequestBytes(request, token));
  }
  void Move(const std::string& from, const std::string& to) const {
    ASSERT_EQ(StatusOfAnswer(Send(
                  absl::StrCat("POST /api/repositories/", from, R"(/-/move {"to":")", to, "\"}"))),
              200);
  }
  // The answers to both requests of a push. The second can come without the first.
  std::vector<std::string> Answers(const char* token) const {
    const std::string command =
        absl::StrCat(std::string(40, '0'), " ", tip_, " refs/heads/x", std::string(1, '\0'), "\n");
    return {Send("GET /team/old.git/info/refs?service=git-receive-pack", token),
            Send(absl::StrCat("POST /team/old.git/git-receive-pack ",
                              absl::Hex(command.size() + 4, absl::kZeroPad4), command, "0000"),
                 token)};
  }

  std::string tip_;
};

TEST_F(MovedPushTest, IsRefusedUntilThePathIsCreatedOnPurpose) {
  Move("team/old", "team/new");

  EXPECT_FALSE(Push(kTeam).ok());

  EXPECT_THAT(Answers(kTeam), ::testing::Each(HasSubstr("team/old was moved to team/new")));
  EXPECT_EQ(StatusOfAnswer(Send("GET /api/repositories/team/old")), 404);
  ASSERT_EQ(StatusOfAnswer(Send(R"(POST /api/repositories {"path":"team/old"})")), 201);
  EXPECT_TRUE(Push(kTeam).ok());
}

TEST_F(MovedPushTest, NamesNoPathOutsideThePrefix) {
  Move("team/old", "secret/new");

  EXPECT_THAT(Answers(kTeam), ::testing::Each(::testing::AllOf(
                                  HasSubstr("was moved"), ::testing::Not(HasSubstr("secret")))));
  EXPECT_THAT(Answers(kRoot), ::testing::Each(HasSubstr("was moved to secret/new")));
}

}  // namespace moved_push_test
}  // namespace repotxn::testing
