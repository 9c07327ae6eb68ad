#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "server/cli/verbs/admin_verbs.h"
#include "server/cli/verbs/show_reply.h"
#include "tests/support/status_matchers.h"

namespace repotxn::cli {
namespace {

using testing::IsOk;
using testing::StatusIs;

absl::StatusOr<admin::Call> CallOf(const std::vector<std::string>& words, const std::map<std::string, std::string>& options = {}) {
  const AdminVerb* const verb = FindAdminVerb(words);
  if (verb == nullptr) return absl::NotFoundError("no such verb");
  const auto arguments = ReadAdminArguments(*verb, words, options);
  if (!arguments.ok()) return arguments.status();
  return verb->call(*arguments);
}

// Only a server knows the nodes; these are the requests that it gets.
TEST(ClusterVerbsTest, AskAServerForWhatTheySay) {
  struct Case {
    std::vector<std::string> words;
    std::map<std::string, std::string> options;
    std::string path, body;
  };
  const Case cases[] = {
      {{"cluster", "add", "d"}, {}, "cluster/add", R"({"node":"d"})"},
      {{"cluster", "add", "d"}, {{"peer", "10.0.0.4:7400"}, {"url", "http://d"}}, "cluster/add",
       R"({"peer":"10.0.0.4:7400","url":"http://d","node":"d"})"},
      {{"cluster", "remove", "b"}, {}, "cluster/remove", R"({"node":"b"})"},
      {{"cluster", "replace", "b", "d"}, {}, "cluster/replace", R"({"by":"d","node":"b"})"},
      {{"cluster", "replace", "b"}, {}, "cluster/replace", R"({"by":"b","node":"b"})"},
      {{"cluster", "drain", "b"}, {}, "cluster/drain", R"({"node":"b"})"},
      {{"cluster", "undrain", "b"}, {}, "cluster/undrain", R"({"node":"b"})"},
  };
  for (const Case& one : cases) {
    const auto call = CallOf(one.words, one.options);
    ASSERT_THAT(call, IsOk()) << one.path;
    EXPECT_EQ(call->method, "POST");
    EXPECT_EQ(call->path, one.path);
    EXPECT_EQ(call->body, one.body + "\n");
  }
}

TEST(ClusterVerbsTest, StatusFailsExactlyWhenNothingCanBeWritten) {
  for (const bool json : {false, true}) {
    for (const bool is_writable : {false, true}) {
      admin::Reply reply;
      reply.body = {{"writable", is_writable}, {"at_risk", true}, {"risks", {"node c is down"}}};
      std::ostringstream out, err;
      EXPECT_EQ(ShowReply(*FindAdminVerb({"cluster", "status"}), json, reply, out, err),
                is_writable ? ExitCode::kOk : ExitCode::kFoundWrong);
      EXPECT_NE(out.str().find("node c is down"), std::string::npos);
    }
  }
}

TEST(ClusterVerbsTest, NeedTheirNode) {
  for (const char* const verb : {"add", "remove", "replace", "drain", "undrain"}) {
    EXPECT_THAT(CallOf({"cluster", verb}), StatusIs(absl::StatusCode::kInvalidArgument)) << verb;
  }
  EXPECT_THAT(CallOf({"cluster", "remove", "b"}, {{"peer", "x"}}), StatusIs(absl::StatusCode::kInvalidArgument));
}

}  // namespace
}  // namespace repotxn::cli
