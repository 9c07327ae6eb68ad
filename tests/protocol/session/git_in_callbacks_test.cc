// The callbacks of a push use txn/git_operations.h on objects and refs that are not committed yet.
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "gmock/gmock.h"
#include "protocol/server.h"
#include "tests/txn/git_store.h"
#include "txn/git_operations.h"

namespace repotxn::testing {
namespace {

TEST(GitInCallbacksTest, APolicyDiffsThePushAndACallbackCopiesIt) {
  GitStore world;
  world.git().Run(
      "git init -q -b main work && cd work\n"
      "for name in base allowed secret; do\n"
      "  echo $name >$name && git add $name && git commit -q -m $name && git tag $name\n"
      "done");
  world.Create("fork");
  const RepositoryId upstream = world.Create("upstream");
  ASSERT_OK(world.Push("work", "base", "fork", "refs/heads/main"));

  protocol::ServerOptions options;
  options.push.policy = [](protocol::PendingPush& push) -> absl::Status {
    const protocol::PushedRef& ref = push.refs().front();
    REPOTXN_ASSIGN_OR_RETURN(const txn::GitRun diff,
                             txn::RunGit(push.transaction(), push.repository(),
                                         {"diff", "--name-only", ref.name, ref.new_value.ToHex()}));
    if (diff.output != "allowed\n") push.Refuse(ref, "it touches " + diff.output);
    return absl::OkStatus();
  };
  options.push.before_commit = [&](protocol::PendingPush& push) -> absl::Status {
    txn::Transaction& t = push.transaction();
    const ObjectId tip = push.refs().front().new_value;
    // By now the ref is staged too.
    EXPECT_EQ(txn::RunGit(t, push.repository(), {"log", "--format=%s", "main"})->output,
              "allowed\nbase\n");
    REPOTXN_RETURN_IF_ERROR(txn::CopyCommits(t, push.repository(), upstream, {tip}).status());
    return t.UpdateRef(upstream,
                       {.name = Ref("refs/pull/1"), .value = refs::RefValue::Object(tip)});
  };
  options.push.allows_anonymous = true;
  protocol::Server server(&world.store(), options);
  const auto push = [&](const std::string& from, const std::string& to) {
    const std::string command = absl::StrCat(
        world.git().Line(absl::StrCat("echo $(git -C work rev-parse ", from, " ", to, ")")),
        " refs/heads/main", absl::string_view("\0", 1), "report-status");
    protocol::StringStream stream(absl::StrCat(
        absl::StrFormat("%04x", command.size() + 4), command, "0000",
        world.git().Run(absl::StrCat("echo ", from, "..", to,
                                     " | git -C work pack-objects -q --revs --stdout"))));
    server.ServeStateless({.service = protocol::Service::kReceivePack, .path = Path("fork")},
                          stream);
    return stream.output();
  };

  EXPECT_THAT(push("base", "allowed"), ::testing::HasSubstr("ok refs/heads/main"));
  EXPECT_THAT(push("allowed", "secret"),
              ::testing::HasSubstr("ng refs/heads/main it touches secret"));
  ASSERT_OK(world.store().Materialize());
  EXPECT_EQ(world.RefsOf(upstream),
            "refs/pull/1 " + world.git().Run("git -C work rev-parse allowed"));
  EXPECT_EQ(world.Fsck(upstream), "");
}

}  // namespace
}  // namespace repotxn::testing
