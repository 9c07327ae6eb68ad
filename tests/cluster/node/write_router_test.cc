#include "cluster/write_router.h"

#include <cerrno>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "cluster/health/etcd_binding.h"
#include "cluster/peers/grpc_peer_link.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "services/replica/replica_engine.h"
#include "services/shared/peer_methods.h"
#include "storage/base/errno_status.h"
#include "tests/runner/labels.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/status_matchers.h"
#include "tests/support/temp_directory.h"
#include "txn/export.h"
#include "txn/ref_history.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

class WriteRouterTest : public ::testing::Test {
 protected:
  void SetUp() override {
    auto etcd = testing::EtcdCluster::Start({});
    if (absl::IsNotFound(etcd.status())) GTEST_SKIP() << "etcd is not installed";
    ASSERT_OK(etcd);
    etcd_ = *std::move(etcd);
    options_.store = storage::NewId<StoreId>(*storage::SystemRandom());
    options_.endpoints = etcd_->endpoints();
    options_.lease = absl::Minutes(1);  // A slow machine must not cause a failover.
    options_.self = a_;
    Configure(a_);
    Configure(b_);
  }

  void Configure(const wal::NodeName& name) {
    options_.nodes[name] = {absl::StrCat("127.0.0.1:", etcd_->ClaimPort()), "url-" + name.text()};
  }

  absl::StatusOr<std::unique_ptr<Node>> Open(const wal::NodeName& name) {
    options_.self = name;
    return Node::Open(directory_.path() + "/" + name.text(), {.create_if_missing = true}, options_,
                      [] { ADD_FAILURE() << "unexpected restart"; });
  }

  const wal::NodeName a_ = *wal::NodeName::Parse("a");
  const wal::NodeName b_ = *wal::NodeName::Parse("b");
  const wal::NodeName c_ = *wal::NodeName::Parse("c");
  const testing::TempDirectory directory_;
  std::unique_ptr<testing::EtcdCluster> etcd_;
  NodeOptions options_;
};

TEST_F(WriteRouterTest, RoutesToTheOwnerAndHandsOverOnlyBetweenWrites) {
  ASSERT_OK_AND_ASSIGN(const auto b, Open(b_));
  ASSERT_OK_AND_ASSIGN(const auto a, Open(a_));
  Configure(c_);
  ASSERT_OK_AND_ASSIGN(const auto c, Open(c_));
  for (Node* node : {a.get(), b.get(), c.get()}) {
    ASSERT_EQ(node->AwaitOwner(absl::Minutes(1)).plain(), a_);
  }
  WriteRouter owner(a.get()), follower(b.get()), outsider(c.get());

  int served = 0;
  const auto serve = [&] { ++served; };
  int attempts = 0;
  const auto flaky = [&](const OwnerAddress& to) {
    EXPECT_EQ(to.url, "url-a");
    return ++attempts == 1 ? ForwardResult::kUnreachable : ForwardResult::kSent;
  };
  const auto give_up = [](const OwnerAddress&) { return ForwardResult::kGiveUp; };

  EXPECT_OK(follower.Write(serve, flaky));
  EXPECT_TRUE(absl::IsUnavailable(follower.Write(serve, give_up)));
  EXPECT_TRUE(absl::IsFailedPrecondition(outsider.Write(serve, flaky)));
  EXPECT_THAT(std::string(c->CheckWritable().message()), ::testing::HasSubstr("not a member"));
  for (int i = 0; i < 20; ++i) {
    const auto path = *txn::RepositoryPath::Parse(absl::StrCat("r", i));
    const auto create = [&](txn::Transaction& t) { return t.CreateRepository(path, {}).status(); };
    ASSERT_OK(a->store()->Run({}, create).status);
    EXPECT_OK(b->store()
                  ->Run({}, [&](txn::Transaction& t) { return t.OpenRepository(path).status(); })
                  .status);
  }
  EXPECT_EQ(attempts, 2);
  EXPECT_EQ(served, 0);

  EXPECT_TRUE(absl::IsUnavailable(follower.HandOver().status()));
  EXPECT_TRUE(absl::IsNotFound(owner.HandOver(c_).status()));
  // In its own configuration, but never a member.
  EXPECT_TRUE(absl::IsNotFound(c->members()->Replace(c_, a_)));
  const Survey survey = a->TakeSurvey();
  EXPECT_TRUE(survey.views.contains(b->members()->self()));
  const auto hand_over_during_write = [&] {
    EXPECT_TRUE(absl::IsUnavailable(owner.HandOver(b_, absl::ZeroDuration()).status()));
  };
  EXPECT_OK(owner.Write(hand_over_during_write, give_up));
  // Neither of two members can be drained.
  EXPECT_TRUE(absl::IsFailedPrecondition(owner.HandOverToDepart(Departure::kDrain)));
  EXPECT_OK(owner.Write(serve, give_up));
  EXPECT_EQ(served, 1);

  ASSERT_OK(owner.HandOverToStop());
  EXPECT_OK(follower.Write(serve, give_up));
  EXPECT_TRUE(absl::IsUnavailable(owner.Write(serve, give_up)));
  EXPECT_EQ(served, 2);
}

TEST_F(WriteRouterTest, HandsOverAfterWaitingOrAFailureAndKnowsFormerMembers) {
  Configure(c_);
  ASSERT_OK_AND_ASSIGN(const auto c, Open(c_));
  ASSERT_OK_AND_ASSIGN(const auto b, Open(b_));
  ASSERT_OK_AND_ASSIGN(const auto a, Open(a_));
  ASSERT_EQ(a->AwaitOwner(absl::Minutes(1)).plain(), a_);

  // A write that outlasts the gate's patience.
  WriteRouter router(a.get());
  std::future<absl::StatusOr<Handover>> handover;
  std::promise<void> waits;
  bool is_first = true;
  const auto keep_waiting = [&] {
    if (std::exchange(is_first, false)) waits.set_value();
    return absl::OkStatus();
  };
  const auto slow_write = [&] {
    handover =
        std::async(std::launch::async, [&] { return router.HandOverWhenIdle(b_, keep_waiting); });
    waits.get_future().wait();
    EXPECT_TRUE(a->is_owner());
  };
  EXPECT_OK(router.Write(slow_write, [](const OwnerAddress&) { return ForwardResult::kGiveUp; }));
  ASSERT_OK(handover.get());
  ASSERT_TRUE(b->is_owner());

  b->NoteWriteFailure(storage::ErrnoStatus(EIO, "sync"), 100);
  while (!a->is_owner() && !c->is_owner()) absl::SleepFor(absl::Milliseconds(10));
  EXPECT_TRUE(absl::IsUnavailable(b->CheckFit()));
  EXPECT_TRUE(absl::IsUnavailable(b->CheckWritable()));

  Members* const members = (a->is_owner() ? a : c)->members();
  const wal::NodeName x = *wal::NodeName::Parse("x");
  for (const absl::Status& refused :
       {members->Replace(x, a_), members->Replace(a_, x), members->Remove(x), members->Add(x, {}),
        members->SetDrained(x, true)}) {
    EXPECT_THAT(std::string(refused.message()), ::testing::EndsWith("the members are a, b, c"));
  }
  EXPECT_OK(members->Remove(b_));
  EXPECT_OK(members->Remove(b_));
  EXPECT_TRUE(absl::IsNotFound(members->Replace(b_, a_)));
}

TEST_F(WriteRouterTest, TellsAFailedTransferFromALostOwnership) {
  ASSERT_OK_AND_ASSIGN(const auto b, Open(b_));
  ASSERT_OK_AND_ASSIGN(const auto a, Open(a_));
  ASSERT_EQ(a->AwaitOwner(absl::Minutes(1)).plain(), a_);
  const absl::Status refused = WriteRouter(b.get()).HandOver(a_).status();
  EXPECT_TRUE(absl::IsUnavailable(refused) && !WriteRouter::IsFailedTransfer(refused)) << refused;

  b->link()->Serve("node.take_over", nullptr);
  const absl::Status failed = WriteRouter(a.get()).HandOver(b_).status();
  EXPECT_TRUE(absl::IsUnavailable(failed) && WriteRouter::IsFailedTransfer(failed)) << failed;
}

TEST_F(WriteRouterTest, ARestoreDoesNotSkipTheEtcdOfAStartingNode) {
  ASSERT_OK_AND_ASSIGN(const auto b, Open(b_));
  ASSERT_OK_AND_ASSIGN(const auto a, Open(a_));
  ASSERT_EQ(a->AwaitOwner(absl::Minutes(1)).plain(), a_);
  b->link()->Serve(kEtcdBindingMethod, nullptr);

  const absl::Status refused = a->recovery()->Restore({}).status();

  EXPECT_TRUE(absl::IsUnavailable(refused)) << refused;
  EXPECT_THAT(refused.ToString(), ::testing::HasSubstr("cannot tell which etcd node b"));
}

TEST_F(WriteRouterTest, ShowsTheLagOfANodeAndKeepsTheLogFromOneThatIsFarBehind) {
  ASSERT_OK_AND_ASSIGN(const auto b, Open(b_));
  ASSERT_OK_AND_ASSIGN(const auto a, Open(a_));
  ASSERT_EQ(a->AwaitOwner(absl::Minutes(1)).plain(), a_);
  // No real node stays at a chosen distance.
  const auto lag_by = [&](uint64_t entries) {
    wal::ReplicaView view = txn::ReplicaEngine::Of(b->store())->View();
    view.committed.lsn = wal::Lsn(a->store()->committed_lsn().value() - entries);
    view.behind = view.applied = {};
    b->link()->Serve(txn::kLogViewMethod, [view](const auto&, const auto&, const auto&) {
      return absl::StatusOr<std::string>(wal::EncodeReplicaView(view));
    });
    return view.committed.lsn;
  };
  std::vector<std::future<void>> writers;
  writers.reserve(32);
  for (int writer = 0; writer < 32; ++writer) {
    writers.push_back(std::async(std::launch::async, [&, key = absl::StrCat(writer)] {
      const auto put = [&](txn::Transaction& t) {
        return t.PutKey(txn::KeySpace::OfStore(), key, absl::StrCat(t.snapshot_lsn().value()));
      };
      for (int i = 0; i < 64; ++i) EXPECT_OK(a->store()->Run({}, put).status);
    }));
  }
  writers.clear();

  const wal::Lsn shown = lag_by(2001);
  EXPECT_THAT(a->Transfer(b->members()->self()), testing::StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_TRUE(a->is_owner());
  const Survey survey = a->TakeSurvey();
  ASSERT_EQ(survey.members.size(), 2U);
  EXPECT_EQ(survey.members[0].committed_lsn, a->store()->committed_lsn());
  EXPECT_EQ(survey.members[1].committed_lsn, shown);

  lag_by(2000);
  EXPECT_OK(a->Transfer(b->members()->self()));
}

TEST_F(WriteRouterTest, ALocalConsumerLearnsThatItsNodeHasLostItsDisk) {
  const auto create_and_read = [](Node& node) {
    EXPECT_OK(node.store()->CreateConsumer("mail", {}));
    return node.store()->NextEntries("mail", {.wait = absl::ZeroDuration()}).status();
  };
  ASSERT_OK_AND_ASSIGN(auto b, Open(b_));
  ASSERT_OK_AND_ASSIGN(const auto a, Open(a_));
  for (Node* node : {a.get(), b.get()}) ASSERT_EQ(node->AwaitOwner(absl::Minutes(1)).plain(), a_);
  EXPECT_OK(create_and_read(*b));
  Configure(c_);
  ASSERT_OK_AND_ASSIGN(const auto added, Open(c_));
  EXPECT_OK(create_and_read(*added));

  b.reset();
  std::filesystem::remove_all(directory_.path() + "/b");
  ASSERT_OK_AND_ASSIGN(b, Open(b_));

  EXPECT_EQ(create_and_read(*b).code(), absl::StatusCode::kOutOfRange);
}

TEST_F(WriteRouterTest, NodeRejectsInvalidOptions) {
  const std::vector<std::function<void(NodeOptions&)>> mistakes = {
      [&](NodeOptions& options) { options.self = c_; },
      [&](NodeOptions& options) { options.nodes[b_].peer.clear(); },
      [](NodeOptions& options) { options.endpoints.clear(); },
      [](NodeOptions& options) { options.etcd_certificates.key = "key.pem"; },
      [](NodeOptions& options) { options.lease = absl::ZeroDuration(); },
  };
  const auto invalid = testing::StatusIs(absl::StatusCode::kInvalidArgument);
  for (const auto& mistake : mistakes) {
    NodeOptions options = options_;
    mistake(options);
    EXPECT_THAT(Node::Open(directory_.path(), {}, options, [] {}), invalid);
  }
  EXPECT_THAT(Node::Open(directory_.path(), {}, options_, nullptr), invalid);
}

TEST_F(WriteRouterTest, EveryReadOnAFollowerHasTheAcknowledgedWrite) {
  ASSERT_OK_AND_ASSIGN(const auto b, Open(b_));
  ASSERT_OK_AND_ASSIGN(const auto a, Open(a_));
  for (Node* node : {a.get(), b.get()}) ASSERT_EQ(node->AwaitOwner(absl::Minutes(1)).plain(), a_);
  txn::Store& follower = *b->store();
  txn::RunOptions reading;
  reading.begin.access = txn::Access::kReadOnly;
  txn::RepositoryPath path;
  RepositoryId id;
  const auto open = [&](txn::Transaction& t) { return t.OpenRepository(path).status(); };
  const std::function<bool()> reads[] = {
      [&] { return open(*follower.Begin(reading.begin).value()).ok(); },
      [&] { return follower.Run(reading, open).committed(); },
      [&] { return follower.ReadSnapshot(path).ok(); },
      [&] { return follower.PinSnapshot(path).ok(); },
      [&] { return follower.KeepFilesOf(path).ok(); },
      [&] { return follower.PinObjectsOf(path).ok(); },
      [&] { return !follower.ListRepositories(path.text(), "", 1).value().empty(); },
      [&] { return !follower.ref_history()->Log(id, {}).value().entries.empty(); },
      [&] { return txn::OpenExport(follower, path, {}).ok(); }};
  for (size_t i = 0; i < 5 * std::size(reads); ++i) {
    path = *txn::RepositoryPath::Parse(absl::StrCat("r", i, "x"));
    const auto create = [&](txn::Transaction& t) {
      id = t.CreateRepository(path, {}).value();
      const auto other = refs::RefValue::Symbolic(refs::RefName::Literal("refs/heads/other"));
      return t.UpdateRef(id, {.name = refs::RefName::Head(), .value = other});
    };
    ASSERT_OK(a->store()->Run({}, create).status);
    EXPECT_TRUE(reads[i % std::size(reads)]()) << i;
  }

  // Once the node can ask nobody, it reads only for a caller that allows a stale answer.
  b->reads()->Stop();
  EXPECT_TRUE(absl::IsUnavailable(follower.Run(reading, open).status));
  reading.begin.allows_stale_reads = true;
  EXPECT_OK(follower.Run(reading, open).status);
  EXPECT_OK(follower.ListRepositories("", "", 1, {.allows_stale_reads = true}));
}

}  // namespace
}  // namespace repotxn::cluster
