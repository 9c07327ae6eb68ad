// A call that is repeated, by its client or by a retry, must not be taken for another call.
#include <string>

#include "server/admin/routes/admin_api.h"
#include "server/admin/routes/commit_reply.h"
#include "server/admin/routes/routes.h"
#include "tests/txn/world.h"

namespace repotxn::admin {
namespace {

using repotxn::testing::IsOk;

class RepeatedCallsTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_THAT(world_.Open(), IsOk()); }
  Reply Send(const std::string& request_id, const std::string& method, const std::string& path,
             const std::string& body = "", const std::string& key = "") {
    Call call;
    call.request_id = request_id;
    call.method = method;
    call.path = path;
    call.body = body;
    if (!key.empty()) call.query["key"] = key;
    return AdminApi(&world_.store()).Handle(call);
  }

  repotxn::testing::World world_;
};

TEST_F(RepeatedCallsTest, AKeyReplaysItsOwnRequestAndNoOtherAfterACrash) {
  const Reply first = Send("k", "POST", "repositories", R"({"path":"a","format":"sha1"})");
  ASSERT_EQ(first.status, 201);
  ASSERT_EQ(Send("q", "DELETE", "keys", "", "one").status, 200);
  ASSERT_EQ(Send("h", "POST", "housekeeping", R"({"paused":false})").status, 200);
  world_.CrashAndKeep({});
  ASSERT_THAT(world_.Open(), IsOk());
  const wal::Lsn before = world_.store().committed_lsn();

  EXPECT_EQ(Send("k", "POST", "repositories", R"({ "format": "sha1", "path": "a" })").body,
            first.body);
  EXPECT_EQ(Send("h", "POST", "housekeeping", R"({"paused":false})").status, 200);
  for (const Reply& reply :
       {Send("k", "POST", "repositories", R"({"path":"b","format":"sha1"})"),
        Send("k", "DELETE", "repositories/a"), Send("h", "DELETE", "repositories/a"),
        Send("k", "POST", "housekeeping", R"({"paused":true})"),
        Send("q", "DELETE", "keys", "", "two")}) {
    EXPECT_EQ(reply.status, 409);
    EXPECT_EQ(reply.body.value("outcome", ""), "not committed");
  }
  EXPECT_EQ(world_.store().committed_lsn(), before);
  EXPECT_FALSE(world_.store().HousekeepingStatus().is_paused);
  EXPECT_EQ(first.body["transaction_id"],
            world_.store().OutcomeOfRequest("k", world_.clock().Now()).transaction_id.ToHex());
}

TEST_F(RepeatedCallsTest, TheOutcomeOfAnAttemptCoversItsKeyWithoutFencingIt) {
  Call ask;
  ask.method = "GET";
  ask.path = "transactions/" + world_.store().NewTransactionId().ToHex();
  ask.query["key_hex"] = "6b";
  EXPECT_EQ(AdminApi(&world_.store()).Handle(ask).body["outcome"], "not committed");
  ASSERT_EQ(Send("k", "POST", "repositories", R"({"path":"a"})").status, 201);
  EXPECT_EQ(AdminApi(&world_.store()).Handle(ask).body["outcome"], "committed");
  ask.query["key_hex"] = "k";
  EXPECT_EQ(AdminApi(&world_.store()).Handle(ask).status, 400);
}

TEST_F(RepeatedCallsTest, AKeyWithoutAFingerprintReplays) {
  txn::RunOptions options;
  options.begin.request_id = "k";
  const txn::CommitResult first = world_.store().Run(options, [](txn::Transaction& txn) {
    return txn.DeleteKey(txn::KeySpace::OfStore(), "one");
  });
  EXPECT_EQ(Send("k", "DELETE", "keys", "", "one").body["transaction_id"],
            first.transaction_id.ToHex());
}

TEST_F(RepeatedCallsTest, TheLoserOfARaceForAKeyIsRefused) {
  Call call;
  call.request_id = "k";
  const Reply loser = Commit({world_.store(), call, "", ""}, [&](txn::Transaction& txn) {
    EXPECT_EQ(Send("k", "DELETE", "keys", "", "one").status, 200);
    return txn.PutKey(txn::KeySpace::OfStore(), "two", "");
  });
  EXPECT_EQ(loser.body["error"]["code"], "failed_precondition");
  EXPECT_EQ(Send("", "GET", "keys", "", "two").status, 404);
}

TEST_F(RepeatedCallsTest, NeitherARetryNorAReplayTurnsToANewRepositoryOfTheSamePath) {
  ASSERT_EQ(Send("k", "POST", "repositories", R"({"path":"a"})").status, 201);
  const Call call;
  const Matched matched{world_.store(), call, "a", ""};
  const Reply reply =
      Commit({world_.store(), call, "", ""}, [&](txn::Transaction& txn) -> absl::Status {
        REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, OpenOwner(matched, txn));
        if (txn.previous_conflict().ok()) {
          EXPECT_EQ(Send("", "DELETE", "repositories/a").status, 200);
          world_.Create("a");
        }
        return txn.DeleteRepository(id);
      });
  EXPECT_EQ(reply.status, 409);
  EXPECT_EQ(Send("", "GET", "repositories/a").status, 200);
  EXPECT_FALSE(Send("k", "POST", "repositories", R"({"path":"a"})").body.contains("id"));
}

TEST_F(RepeatedCallsTest, ARepeatedPurgeSparesTheNextRepositoryOfThatPath) {
  std::string body;
  for (int round = 0; round < 2; ++round) {
    Send("", "POST", "repositories", R"({"path":"a"})");
    const Reply deleted = Send("", "DELETE", "repositories/a", "");
    if (round == 0) body = Json{{"repository", deleted.body.at("id")}}.dump();
    EXPECT_EQ(Send("by path", "POST", "purge", R"({"repository":"a"})").status, 400);
    EXPECT_EQ(Send("k", "POST", "purge", body).status, 200);
  }
  EXPECT_EQ(Send("", "POST", "purge", R"({"repository":"a"})").status, 200);
}

}  // namespace
}  // namespace repotxn::admin
