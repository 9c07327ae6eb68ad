// What a host adds to a commit or merge. tests/e2e/git/guards has the other guards.
#include <string>
#include <vector>

#include "server/admin/routes/admin_api.h"
#include "tests/protocol/session/protocol_fixture.h"

namespace repotxn::admin {
namespace {

using BranchCallsTest = protocol::ProtocolTest;

TEST_F(BranchCallsTest, CallbacksSeeACommitAsAPushEvenInANewFork) {
  Succeeds("work", {"push", "host:app", "main"});
  std::vector<std::string> tips;
  options_.push.policy = options_.push.before_commit = [&](protocol::PendingPush& push) {
    const protocol::PushedRef& ref = push.refs().at(0);
    EXPECT_EQ(push.NewCommits({ref}).value(), std::vector{ref.new_value});
    EXPECT_TRUE(push.IsFastForward(ref).value());
    EXPECT_GT(push.pack_bytes(), 0);
    tips.push_back(
        push.transaction().ReadRef(push.repository(), *refs::RefName::Parse(ref.name))->ToString());
    if (push.request().actor == "eve") push.Refuse(ref, "not you");
    return absl::OkStatus();
  };
  Call call;
  call.method = "POST";
  call.path = "batch";
  const std::string commit = R"(/-/commits", "method": "POST", "body": {"branch": "main",
      "message": "m", "author": {"name": "A", "email": "a@example.org"},
      "changes": [{"path": "f", "content": ""}]}})";
  call.body =
      absl::StrCat(R"({"operations": [{"path": "repositories/app/-/fork", "method": "POST",)",
                   R"("body": {"path": "fork"}}, {"path": "repositories/fork)", commit,
                   R"(, {"path": "repositories/app)", commit, "]}");
  protocol::Server server(store_.get(), options_);
  const AdminApi api(store_.get(), &server);

  call.actor = "eve";
  EXPECT_EQ(api.Handle(call).status, 403);
  call.actor = "ann";
  tips.clear();
  Reply reply = api.Handle(call);
  ASSERT_EQ(reply.status, 200) << reply.body;
  const std::string made = reply.body["results"][1]["commit"];
  EXPECT_THAT(tips, ::testing::ElementsAre(first_, made, first_, made));
}

TEST_F(BranchCallsTest, ARefThatTheHostHidesCannotBeMerged) {
  Succeeds("work", {"push", "host:app", "main", "main:refs/pull/1"});
  Call call;
  call.method = "POST";
  call.path = "batch";
  call.body = R"({"operations": [{"method": "POST", "path": "repositories/app/-/merge",
      "body": {"from": "refs/pull/1", "into": "main"}}]})";
  EXPECT_EQ(AdminApi(store_.get()).Handle(call).status, 200);
  call.hidden_refs = {"refs/pull"};
  EXPECT_EQ(AdminApi(store_.get()).Handle(call).status, 404);
}

}  // namespace
}  // namespace repotxn::admin
