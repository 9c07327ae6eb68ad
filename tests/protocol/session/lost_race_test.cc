// A push that loses a race before its transaction begins is counted and put down to the winner.
#include <functional>
#include <string>
#include <thread>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "gmock/gmock.h"
#include "protocol/server.h"
#include "tests/protocol/session/protocol_fixture.h"
#include "tests/support/prune_all.h"
#include "txn/activity.h"

namespace repotxn::protocol {
namespace {

// Lets a rival commit between the commands of a push and its pack.
class OvertakenClient final : public Stream {
 public:
  OvertakenClient(const std::string& commands, const std::string& pack, std::function<void()> rival)
      : stream_(commands + pack), left_(std::ssize(commands) + 16), rival_(std::move(rival)) {}

  absl::StatusOr<size_t> Read(absl::Span<char> buffer) override {
    if (--left_ == 0) rival_();
    return stream_.Read(buffer.first(1));
  }
  absl::Status Write(absl::string_view bytes) override { return stream_.Write(bytes); }

 private:
  StringStream stream_;
  int64_t left_;
  const std::function<void()> rival_;
};

class LostPushTest : public ProtocolTest {
 protected:
  void SetUp() override {
    ProtocolTest::SetUp();
    base_ = git_.Commit("work", "file", "two");
    Succeeds("work", {"push", "host:app", "main"});
    tip_ = git_.Commit("work", "file", "three");
  }

  // Creates the branch `new` with a pack of what `tip` has beyond the base.
  void PushAndLose(const std::string& tip, std::function<void()> rival) {
    const std::string command = absl::StrCat(std::string(40, '0'), " ", tip, " refs/heads/new",
                                             std::string(1, '\0'), "report-status");
    const std::string pack = Shell(
        "work", absl::StrCat("echo ", base_, "..", tip, " | git pack-objects -q --revs --stdout"));
    OvertakenClient client(Packet(command) + "0000", pack, std::move(rival));
    EXPECT_FALSE(Serve(push_, client).committed());
  }
  void SetBranch(const std::string& name) {
    ChangeApp([&](txn::Transaction& txn, const RepositoryId& id) {
      txn.SetActor("rival", "test");
      return txn.UpdateRef(id, {.name = refs::RefName::Literal("refs/heads/" + name),
                                .value = refs::RefValue::Object(*ObjectId::FromHex(first_))});
    });
  }
  void PruneBase() {
    SetBranch("main");
    ChangeApp([](txn::Transaction& txn, const RepositoryId& id) {
      txn.SetActor("pruner", "test");
      return txn.RepackObjects(id, repotxn::testing::PruneAll()).status();
    });
  }
  void ExpectOneLossTo(const std::string& deed) {
    EXPECT_EQ(store_->Metrics().conflicts, 1);
    EXPECT_THAT(store_->activity()->RecentConflicts(9),
                ::testing::ElementsAre(
                    ::testing::Field(&txn::Conflict::message, ::testing::HasSubstr(deed))));
  }

  std::string base_, tip_;
};

TEST_F(LostPushTest, ItsRefMoves) {
  PushAndLose(tip_, [this] { SetBranch("new"); });
  ExpectOneLossTo("by 'rival' changed it");
}

TEST_F(LostPushTest, ARefGetsInItsWay) {
  PushAndLose(tip_, [this] { SetBranch("new/below"); });
  ExpectOneLossTo("'refs/heads/new/below' in app");
}

TEST_F(LostPushTest, ItsBaseIsPruned) {
  PushAndLose(tip_, [this] { PruneBase(); });
  ExpectOneLossTo("by 'pruner' pruned objects in app");
}

TEST_F(LostPushTest, ItsTipIsPruned) {
  PushAndLose(base_, [this] { PruneBase(); });
  ExpectOneLossTo("by 'pruner' pruned objects in app");
}

// The parameters say whether the lost tip comes first, the push is atomic, and ancestry is checked.
class LostTipTest : public LostPushTest,
                    public ::testing::WithParamInterface<std::tuple<bool, bool, bool>> {};

TEST_P(LostTipTest, RefusesOnlyItsRefUnlessThePushIsAtomic) {
  const auto [is_first, is_atomic, checks_ancestry] = GetParam();
  if (checks_ancestry) Configure("[receive]\ndenyNonFastForwards = true\n");
  SetBranch("lost");
  git_.Must("work", {"reset", "-q", "--hard", first_});
  const std::string good = git_.Commit("work", "file", "other");
  std::string one = absl::StrCat(std::string(40, '0'), " ", good, " refs/heads/good");
  std::string two = absl::StrCat(first_, " ", base_, " refs/heads/lost");
  if (is_first) std::swap(one, two);
  absl::StrAppend(&one, std::string(1, '\0'), "report-status", is_atomic ? " atomic" : "");
  OvertakenClient client(Packet(one) + Packet(two) + "0000", Pack(), [this] { PruneBase(); });
  EXPECT_EQ(Serve(push_, client).committed(), !is_atomic);
  ExpectOneLossTo("by 'pruner' pruned objects in app");
  const std::string listed = Succeeds("work", {"ls-remote", "host:app"});
  EXPECT_THAT(listed, ::testing::HasSubstr(first_ + "\trefs/heads/lost"));
  EXPECT_EQ(absl::StrContains(listed, good), !is_atomic);
}

INSTANTIATE_TEST_SUITE_P(Pushes, LostTipTest,
                         ::testing::Combine(::testing::Bool(), ::testing::Bool(),
                                            ::testing::Bool()));

TEST_F(LostPushTest, ATipThatIsPrunedDuringTheTransactionCostsOneRetry) {
  git_.Must("work", {"reset", "-q", "--hard", first_});
  const std::string good = git_.Commit("work", "file", "other");
  int attempts = 0;
  options_.push.policy = [&](auto&) {
    if (++attempts == 1) std::thread([this] { PruneBase(); }).join();
    return absl::OkStatus();
  };
  const std::string zero(40, '0');
  StringStream client(Packet(absl::StrCat(zero, " ", good, " refs/heads/a", std::string(1, '\0'),
                                          "report-status")) +
                      Packet(absl::StrCat(zero, " ", base_, " refs/heads/z")) + "0000" + Pack());
  EXPECT_TRUE(Serve(push_, client).committed());
  EXPECT_EQ(attempts, 2);
  EXPECT_THAT(
      Succeeds("work", {"ls-remote", "host:app"}),
      ::testing::AllOf(::testing::HasSubstr(good), ::testing::Not(::testing::HasSubstr(base_))));
}

TEST_F(LostPushTest, OneThatWasOutOfDateFromTheStartHasLostNoRace) {
  SetBranch("new/below");
  PushAndLose(tip_, [this] { SetBranch("other"); });
  PruneBase();
  PushAndLose(tip_, [this] { SetBranch("another"); });
  EXPECT_EQ(store_->Metrics().conflicts, 0);
}

}  // namespace
}  // namespace repotxn::protocol
