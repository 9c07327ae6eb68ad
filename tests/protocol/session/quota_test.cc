// Quotas, for pushes and for other writers.
#include "txn/quota.h"

#include <atomic>
#include <barrier>

#include "storage/status_macros.h"
#include "tests/protocol/session/protocol_fixture.h"
#include "tests/runner/labels.h"
#include "tests/support/prune_all.h"
#include "tests/txn/replicas.h"
#include "txn/backup.h"

REPOTXN_LABEL("*.ConcurrentPushesShareItWithoutConflicts", kThreads);

namespace repotxn::protocol {
namespace {

using absl::StatusCode;
using absl::StrCat;
using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

class QuotaTest : public ProtocolTest {
 protected:
  void SetUp() override {
    ProtocolTest::SetUp();
    Succeeds("work", {"push", "host:app", "main", "main:a", "main:b"});
    id_ = store_->Begin({}).value()->OpenRepository(push_.path).value();
  }
  void SetQuota(std::optional<int64_t> bytes) {
    Change([&](txn::Transaction& txn) { return txn::SetQuota(txn, id_, bytes); });
  }
  txn::QuotaUsage Usage() { return txn::ReadQuotaUsage(*store_, id_).value(); }
  void ExpectOverQuota(const Arguments& push) {
    const int64_t before = Usage().used_bytes;
    EXPECT_THAT(Fails(push), HasSubstr("(over quota: the repository may hold"));
    EXPECT_TRUE(txn::IsOverQuota(result_.status)) << result_.status;
    EXPECT_EQ(Usage().used_bytes, before);
  }

  RepositoryId id_;
};

TEST_F(QuotaTest, APushMayFillItToTheByte) {
  // The pack is thin, so it is stored with more bytes than are sent.
  CommitNoise(20'000);
  Succeeds("work", {"push", "host:app", "main"});
  Shell("work", "for f in noise*; do echo more >>$f; done; git commit -qam more");
  int64_t pack_bytes = 0;
  options_.push.policy = [&](PendingPush& push) {
    pack_bytes = push.pack_bytes();
    return absl::CancelledError("only measured");
  };
  Fails({"push", "host:app", "main"});
  options_.push.policy = nullptr;
  ASSERT_GT(pack_bytes, 20'000);
  const int64_t full = Usage().used_bytes + pack_bytes;
  SetQuota(full - 1);
  ExpectOverQuota({"push", "host:app", "main"});
  SetQuota(full);
  Succeeds("work", {"push", "host:app", "main"});
  EXPECT_EQ(Usage().used_bytes, full);
  EXPECT_EQ(Usage().reserved_bytes, 0);
}

TEST_F(QuotaTest, ALargePackIsRefusedBeforeItsEnd) {
  SetQuota(100'000);
  git_.Must("work", {"config", "core.compression", "0"});
  git_.Commit("work", "large", std::string(2 << 20, 'x'));
  ExpectOverQuota({"push", "host:app", "main"});
  StringStream client(PushBytes("large"));
  EXPECT_TRUE(
      txn::IsOverQuota(Server(store_.get(), options_).ServeStateless(push_, client).status));
  std::string rest(2 << 20, ' ');
  EXPECT_GT(client.Read(absl::MakeSpan(rest)).value(), size_t{1'900'000});
}

TEST_F(QuotaTest, AFullRepositoryCanDeleteAndBeRepacked) {
  CommitNoise(50'000);
  Succeeds("work", {"push", "host:app", "main:large", "main~:refs/heads/c"});
  SetQuota(30'000);
  Succeeds("work", {"push", "host:app", "main:no-objects"});
  git_.Must("work", {"reset", "-q", "--hard", first_});
  git_.Commit("work", "file", "two");
  ExpectOverQuota({"push", "--atomic", "host:app", "main", ":a"});
  EXPECT_FALSE(result_.committed());
  ExpectOverQuota({"push", "host:app", "main", ":a"});
  EXPECT_TRUE(result_.committed());

  // A hook is not shown the dropped commit, and what it writes does not stop a deletion.
  PutHook("pre-receive", "cut -d' ' -f3 | tee seen; git hash-object -w seen");
  EXPECT_THAT(Fails({"push", "host:app", "main", ":b"}),
              AllOf(HasSubstr("remote: refs/heads/b"), Not(HasSubstr("remote: refs/heads/main"))));
  Succeeds("work", {"push", "host:app", ":large", ":no-objects"});
  ExpectOverQuota({"push", "host:app", "main~:refs/heads/only-the-hook-writes"});
  EXPECT_EQ(Succeeds("", {"ls-remote", "--heads", "host:app"}),
            StrCat(first_, "\trefs/heads/c\n", first_, "\trefs/heads/main\n"));

  ChangeApp([](txn::Transaction& txn, const RepositoryId& id) {
    return txn.RepackObjects(id, repotxn::testing::PruneAll()).status();
  });
  EXPECT_LT(Usage().used_bytes, 1000);
  Succeeds("work", {"push", "host:app", "main"});
}

TEST_F(QuotaTest, ADeletionDoesNotCarryARefusedPackIn) {
  CommitNoise(20'000);
  options_.push.policy = [&](PendingPush& push) {
    for (const PushedRef& ref : push.refs()) {
      if (!ref.is_delete()) push.Refuse(ref, "no");
    }
    return push.transaction().RunOnce("lower", [&] {
      SetQuota(10'000);
      return absl::OkStatus();
    });
  };
  ExpectOverQuota({"push", "host:app", "main", ":a"});
}

TEST_F(QuotaTest, ConcurrentPushesShareItWithoutConflicts) {
  constexpr int kPushes = 6;
  std::vector<std::string> pushes;
  for (int i = 0; i < kPushes; ++i) {
    git_.Must("work", {"reset", "-q", "--hard", first_});
    CommitNoise(20'000);
    pushes.push_back(PushBytes(StrCat("branch", i)));
  }
  SetQuota(90'000);
  // No push commits before each has either been refused or reserved its share.
  std::barrier decided(kPushes);
  options_.push.policy = [&](PendingPush&) {
    decided.arrive_and_wait();
    return absl::OkStatus();
  };
  Server server(store_.get(), options_);
  std::atomic<int> committed = 0;
  std::vector<std::jthread> clients;
  clients.reserve(pushes.size());
  for (const std::string& bytes : pushes) {
    clients.emplace_back([&] {
      StringStream client(bytes);
      const Result result = server.ServeStateless(push_, client);
      if (!result.commit) decided.arrive_and_drop();
      committed += result.committed();
      EXPECT_TRUE(result.committed() ? result.commit->attempts == 1
                                     : txn::IsOverQuota(result.status))
          << result.status;
    });
  }
  clients.clear();
  EXPECT_EQ(committed, 4);
  EXPECT_LE(Usage().used_bytes, 90'000);
  EXPECT_EQ(Usage().reserved_bytes, 0);
}

TEST_F(QuotaTest, OtherWritersReserveFromTheSameQuota) {
  SetQuota(30'000);
  std::string noise(20'000, ' ');
  const auto write = [&](txn::QuotaReservation& reservation) {
    for (char& c : noise) c = static_cast<char>(noise_());
    return store_->Run({}, [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(txn.Objects(id_).value()->WriteBlob(noise).status());
      return reservation.ReserveStaged(txn, id_);
    });
  };
  txn::QuotaReservation first(store_.get()), second(store_.get());
  ASSERT_OK(first.Reserve(id_, 30'000, 15'000));
  EXPECT_EQ(Usage().reserved_bytes, 15'000);
  EXPECT_TRUE(txn::IsOverQuota(write(second).status));
  CommitNoise(20'000);
  ExpectOverQuota({"push", "host:app", "main"});
  EXPECT_TRUE(txn::IsOverQuota(first.Reserve(id_, 30'000, 30'000)));
  EXPECT_EQ(Usage().reserved_bytes, 0);

  // A committed pack counts once, although its share is still held.
  ASSERT_OK(write(second).status);
  EXPECT_GT(Usage().used_bytes, 20'000);
  EXPECT_EQ(Usage().reserved_bytes, 0);
  EXPECT_OK(first.Reserve(id_, 30'000, 30'000 - Usage().used_bytes));
  EXPECT_EQ(first.Reserve(id_, 30'000, -1).code(), StatusCode::kInvalidArgument);
  EXPECT_EQ(first.Reserve(RepositoryId(), 1, 1).code(), StatusCode::kInvalidArgument);
}

TEST_F(QuotaTest, AForkHasItsOwnAndBorrowsForFree) {
  CommitNoise(20'000);
  Succeeds("work", {"push", "host:app", "main"});
  SetQuota(1);
  ForkApp("fork");
  id_ = store_->Begin({}).value()->OpenRepository(*txn::RepositoryPath::Parse("fork")).value();
  EXPECT_EQ(txn::ReadQuota(*store_->Begin({}).value(), id_).value(), std::nullopt);
  EXPECT_EQ(Usage().used_bytes, 0);
  SetQuota(10'000);
  CommitNoise(5'000);
  Succeeds("work", {"push", "host:fork", "main"});
}

TEST_F(QuotaTest, APolicyCanSetItForTheRepositoryThatAPushCreates) {
  options_.push.policy = [](PendingPush& push) {
    return txn::SetQuota(push.transaction(), push.repository(), 10'000);
  };
  CommitNoise(20'000);
  ExpectOverQuota({"push", "host:new", "main"});
  Succeeds("work", {"push", "host:new", "main~:refs/heads/main"});
}

TEST_F(QuotaTest, AnInvalidOneStopsOnlyNewObjects) {
  EXPECT_EQ(txn::SetQuota(*store_->Begin({}).value(), id_, 0).code(), StatusCode::kInvalidArgument);
  Change([&](txn::Transaction& txn) {
    return txn.PutKey(txn::KeySpace::OfRepository(id_), txn::kQuotaKey, "1G");
  });
  git_.Commit("work", "file", "two");
  EXPECT_THAT(Fails({"push", "host:app", "main"}), HasSubstr("(invalid quota"));
  Succeeds("work", {"push", "host:app", ":a", "main~:refs/heads/c"});
  SetQuota(std::nullopt);
  Succeeds("work", {"push", "host:app", "main"});
}

TEST_F(QuotaTest, SurvivesARestartAndARestore) {
  SetQuota(30'000);
  CommitNoise(20'000);
  Succeeds("work", {"push", "host:app", "main"});
  const int64_t used = Usage().used_bytes;
  ASSERT_OK(store_->backups()->Create(git_.Tree("backup"), {}));
  ASSERT_OK(txn::RestoreBackup(git_.Tree("backup"), git_.Tree("restored"), {}));
  CommitNoise(20'000);
  for (const char* root : {"store", "restored"}) {
    ASSERT_OK(store_->Close());
    ASSERT_OK_AND_ASSIGN(
        store_, txn::Store::Open(git_.Tree(root), {.segment_bytes = 1 << 20, .reserve_bytes = 0}));
    EXPECT_EQ(Usage().used_bytes, used);
    ExpectOverQuota({"push", "host:app", "main"});
  }
}

TEST(ClusterQuotaTest, SurvivesAFailoverWithAndWithoutInventories) {
  for (const bool has_inventories : {true, false}) {
    testing::Replicas nodes(3);
    if (!has_inventories) nodes.KeepNoInventories();
    ASSERT_OK(nodes.Found());
    const RepositoryId id = nodes.Create(0, "r");
    const auto write = [&](size_t node, const std::string& content) {
      txn::Store& store = nodes.world(node).store();
      txn::QuotaReservation reservation(&store);
      return store.Run({}, [&](txn::Transaction& txn) -> absl::Status {
        REPOTXN_RETURN_IF_ERROR(txn.Objects(id).value()->WriteBlob(content).status());
        return reservation.ReserveStaged(txn, id);
      });
    };
    txn::Store& first = nodes.world(0).store();
    ASSERT_OK(first.Run({}, [&](auto& txn) { return txn::SetQuota(txn, id, 70); }).status);
    ASSERT_OK(write(0, "one").status);
    ASSERT_OK_AND_ASSIGN(const txn::QuotaUsage before, txn::ReadQuotaUsage(first, id));
    nodes.Crash(0);
    ASSERT_OK(nodes.replica(1).TakeOver());
    EXPECT_EQ(txn::ReadQuotaUsage(nodes.world(1).store(), id)->used_bytes, before.used_bytes);
    EXPECT_TRUE(txn::IsOverQuota(write(1, "two").status));
  }
}

}  // namespace
}  // namespace repotxn::protocol
