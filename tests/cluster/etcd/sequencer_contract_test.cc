#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "storage/clock.h"
#include "tests/runner/labels.h"
#include "tests/support/etcd_cluster.h"
#include "tests/support/memory_sequencer.h"
#include "tests/support/status_matchers.h"
#include "wal/replicated/proposal_check.h"
#include "wal/sequencer.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::cluster {
namespace {

using ::repotxn::testing::EtcdCluster;
using ::repotxn::testing::MemoryEngine;
using ::repotxn::testing::StatusIs;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;
using wal::Decision;
using wal::Proposal;
using wal::Sequencer;
using wal::SequencerRow;

constexpr absl::Duration kContractPatience = absl::Seconds(20);

// The contract of wal/sequencer.h, the same for the fake that other tests believe and for the engine that users run.
// The parameter is the number of etcd's members; 0 is the fake. A cluster is started for all tests of one number, so
// each test has keys of its own.
class SequencerContractTest : public ::testing::TestWithParam<size_t> {
 protected:
  static void TearDownTestSuite() {
    cluster_ = nullptr;
    engine_ = nullptr;
  }
  void SetUp() override {
    prefix_ = absl::StrCat("/", ::testing::UnitTest::GetInstance()->current_test_info()->name(), "/");
    if (GetParam() == 0) {
      if (engine_ == nullptr) engine_ = std::make_unique<MemoryEngine>();
    } else if (cluster_ == nullptr) {
      auto cluster = EtcdCluster::Start({.members = GetParam()});
      if (absl::IsNotFound(cluster.status())) GTEST_SKIP() << "there is no etcd on this machine";
      ASSERT_OK(cluster);
      cluster_ = *std::move(cluster);
    }
    sequencer_ = Connect();
  }

  std::unique_ptr<Sequencer> Connect() {
    if (GetParam() == 0) return engine_->Connect("node");
    // No member fails here. On a busy machine a resent proposal would be answered "not applied".
    auto sequencer = EtcdSequencer::Create({.endpoints = cluster_->endpoints(), .patience = kContractPatience});
    EXPECT_OK(sequencer);
    return *std::move(sequencer);
  }
  std::string Key(absl::string_view name) const { return absl::StrCat(prefix_, name); }
  Decision Propose(const Proposal& proposal) {
    const absl::StatusOr<Decision> decision = sequencer_->Propose(proposal, kContractPatience);
    EXPECT_OK(decision);
    return decision.value_or(Decision());
  }
  void Put(absl::string_view name, const std::string& value) {
    EXPECT_TRUE(Propose({{}, {{Key(name), value, ""}}, {}}).is_applied);
  }
  std::vector<SequencerRow> Read(const std::string& begin, const std::string& end = "", int limit = 0) {
    const auto rows = sequencer_->Read({begin, end, limit}, kContractPatience);
    EXPECT_OK(rows);
    return rows.value_or(std::vector<SequencerRow>());
  }
  // Everything of this test.
  std::vector<SequencerRow> ReadAll() {
    std::string end = prefix_;
    ++end.back();
    return Read(prefix_, end);
  }

  static std::unique_ptr<MemoryEngine> engine_;
  static std::unique_ptr<EtcdCluster> cluster_;
  std::string prefix_;
  std::unique_ptr<Sequencer> sequencer_;
};

std::unique_ptr<MemoryEngine> SequencerContractTest::engine_;
std::unique_ptr<EtcdCluster> SequencerContractTest::cluster_;

// Q1.
TEST_P(SequencerContractTest, AppliesAllChangesOfAProposalOrNone) {
  Put("a", "1");

  const Proposal fails = {{{Key("a"), "1"}, {Key("b"), "1"}}, {{Key("a"), "2", ""}, {Key("c"), "2", ""}}, {}};
  EXPECT_FALSE(Propose(fails).is_applied);
  EXPECT_THAT(ReadAll(), ElementsAre(SequencerRow{Key("a"), "1"}));

  const Proposal holds = {{{Key("a"), "1"}, {Key("b"), std::nullopt}},
                          {{Key("a"), std::nullopt, ""}, {Key("b"), "2", ""}, {Key("c"), "2", ""}},
                          {}};
  EXPECT_TRUE(Propose(holds).is_applied);
  EXPECT_THAT(ReadAll(), ElementsAre(SequencerRow{Key("b"), "2"}, SequencerRow{Key("c"), "2"}));
}

// Q4.
TEST_P(SequencerContractTest, TellsAnAbsentKeyFromAnEmptyValue) {
  Put("empty", "");

  EXPECT_TRUE(Propose({{{Key("empty"), ""}, {Key("absent"), std::nullopt}}, {}, {}}).is_applied);
  EXPECT_FALSE(Propose({{{Key("empty"), std::nullopt}}, {}, {}}).is_applied);
  EXPECT_FALSE(Propose({{{Key("absent"), ""}}, {}, {}}).is_applied);
}

// Q4.
TEST_P(SequencerContractTest, TakesKeysAndValuesAsBytes) {
  const std::string nul("\0", 1);
  const std::string all_bytes = "\xff" + nul + "\x80\n" + nul;
  const std::vector<SequencerRow> rows = {
      {Key(""), "0"}, {Key(nul), nul}, {Key(nul + nul), all_bytes}, {Key("a" + nul + "b"), ""}, {Key("\xff"), "\xff"}};
  Proposal proposal;
  for (const SequencerRow& row : rows) proposal.changes.push_back({row.key, row.value, ""});
  ASSERT_TRUE(Propose(proposal).is_applied);

  EXPECT_EQ(ReadAll(), rows);
  EXPECT_THAT(Read(Key(nul)), ElementsAre(rows[1]));
  EXPECT_TRUE(Propose({{{Key(nul + nul), all_bytes}}, {}, {}}).is_applied);
  EXPECT_FALSE(Propose({{{Key(nul + nul), all_bytes + nul}}, {}, {}}).is_applied);
}

TEST_P(SequencerContractTest, RangesLeaveTheirEndOut) {
  for (const char* name : {"a", "b", "c", "d"}) Put(name, name);

  EXPECT_THAT(Read(Key("b"), Key("d")), ElementsAre(SequencerRow{Key("b"), "b"}, SequencerRow{Key("c"), "c"}));
  EXPECT_THAT(Read(Key("a"), Key("z"), /*limit=*/1), ElementsAre(SequencerRow{Key("a"), "a"}));
  EXPECT_THAT(Read(Key("b")), ElementsAre(SequencerRow{Key("b"), "b"}));
  EXPECT_THAT(Read(Key("bb")), IsEmpty());
  // A range that ends before it begins holds nothing, whatever its end looks like to the engine.
  for (const std::string& end : {Key("b"), Key("a"), std::string("\0", 1)}) {
    EXPECT_THAT(Read(Key("b"), end), IsEmpty());
    EXPECT_TRUE(Propose({{}, {{Key("b"), std::nullopt, end}}, {}}).is_applied);
  }
  EXPECT_THAT(ReadAll(), SizeIs(4));

  EXPECT_TRUE(Propose({{}, {{Key("b"), std::nullopt, Key("d")}, {Key("d"), "new", ""}}, {}}).is_applied);
  EXPECT_THAT(ReadAll(), ElementsAre(SequencerRow{Key("a"), "a"}, SequencerRow{Key("d"), "new"}));
}

TEST_P(SequencerContractTest, AnswersWhatIsThereAfterTheProposal) {
  Put("a", "1");
  const Proposal proposal = {{{Key("a"), "1"}},
                             {{Key("a"), "2", ""}, {Key("b"), "2", ""}},
                             {{Key("b"), "", 0}, {Key("a"), Key("c"), 0}, {Key("none"), "", 0}}};

  const Decision first = Propose(proposal);
  EXPECT_TRUE(first.is_applied);
  const SequencerRow a = {Key("a"), "2"};
  const SequencerRow b = {Key("b"), "2"};
  EXPECT_THAT(first.reads, ElementsAre(ElementsAre(b), ElementsAre(a, b), IsEmpty()));

  // Q2: whoever sends it again is refused, and finds its own values.
  const Decision second = Propose(proposal);
  EXPECT_FALSE(second.is_applied);
  EXPECT_EQ(second.reads, first.reads);
}

// Q3.
TEST_P(SequencerContractTest, TakesWhatTheLimitsAllowAndNothingOfWhatIsBeyond) {
  const auto with_items = [this](size_t count) {
    Proposal proposal;
    const std::string value((wal::kProposalBytesMax - 40'000) / wal::kProposalChangesMax, 'v');
    for (size_t i = 0; i < count; ++i) {
      proposal.expectations.push_back({Key(absl::StrCat("k", i)), std::nullopt});
      proposal.changes.push_back({Key(absl::StrCat("k", i)), value, ""});
    }
    proposal.reads.resize(wal::kProposalReadsMax, {Key("k0"), "", 0});
    return proposal;
  };
  Proposal has_too_many_bytes = {{}, {{Key("k"), std::string(wal::kProposalBytesMax, 'v'), ""}}, {}};
  Proposal has_too_many_reads = with_items(1);
  has_too_many_reads.reads.push_back({Key("k0"), "", 0});
  const std::vector<Proposal> refused = {
      with_items(wal::kProposalChangesMax + 1),
      has_too_many_bytes,
      has_too_many_reads,
      {{}, {{Key("k"), "1", ""}, {Key("k"), "2", ""}}, {}},
      {{}, {{Key("k"), "1", ""}, {Key("a"), std::nullopt, Key("z")}}, {}},
      {{}, {{"", "1", ""}}, {}}};

  for (const Proposal& proposal : refused) {
    EXPECT_THAT(sequencer_->Propose(proposal, kContractPatience), StatusIs(absl::StatusCode::kInvalidArgument));
  }
  EXPECT_THAT(sequencer_->Read({"", Key("z"), 0}, kContractPatience), StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(sequencer_->Announce("", "1", kContractPatience), StatusIs(absl::StatusCode::kInvalidArgument));
  EXPECT_THAT(ReadAll(), IsEmpty());

  EXPECT_TRUE(Propose(with_items(wal::kProposalChangesMax)).is_applied);
  EXPECT_THAT(ReadAll(), SizeIs(wal::kProposalChangesMax));
}

// Q1. Each thread counts one key up by comparing and swapping, and notes which numbers it made.
TEST_P(SequencerContractTest, LetsOneOfManyWinEachRound) {
  constexpr size_t kThreads = 8;
  constexpr int kRounds = 20;
  Put("count", "0");
  std::vector<std::unique_ptr<Sequencer>> sequencers;
  for (size_t i = 0; i < kThreads; ++i) sequencers.push_back(Connect());

  std::atomic<int> wins = 0;
  std::vector<std::thread> threads;
  for (const auto& sequencer : sequencers) {
    threads.emplace_back([this, &sequencer, &wins] {
      for (int round = 0; round < kRounds; ++round) {
        const Proposal proposal = {
            {{Key("count"), absl::StrCat(round)}}, {{Key("count"), absl::StrCat(round + 1), ""}}, {}};
        const auto decision = sequencer->Propose(proposal, kContractPatience);
        EXPECT_OK(decision);
        if (decision.ok() && decision->is_applied) ++wins;
      }
    });
  }
  for (std::thread& thread : threads) thread.join();

  EXPECT_EQ(wins, kRounds);
  EXPECT_THAT(Read(Key("count")), ElementsAre(SequencerRow{Key("count"), absl::StrCat(kRounds)}));
}

// Every follower sees the last value soon: a change that falls between its look and its wait would cost it the
// patience.
TEST_P(SequencerContractTest, WakesEverybodyWhoAwaitsAChange) {
  constexpr int kChanges = 30;
  const absl::Duration start = storage::Clock::System()->Monotonic();
  std::vector<std::thread> followers;
  for (const char* name : {"a", "b", "c"}) {
    followers.emplace_back([this, key = Key(name)] {
      for (std::optional<std::string> known; known != absl::StrCat(kChanges);) {
        ASSERT_OK(sequencer_->AwaitChange(key, known, kContractPatience));
        ASSERT_OK_AND_ASSIGN(const auto rows, sequencer_->Read({key, "", 0}, kContractPatience));
        if (!rows.empty()) known = rows.front().value;
      }
    });
  }
  for (int i = 1; i <= kChanges; ++i) {
    for (const char* name : {"a", "b", "c"}) Put(name, absl::StrCat(i));
  }
  for (std::thread& follower : followers) follower.join();

  EXPECT_LT(storage::Clock::System()->Monotonic() - start, kContractPatience);
}

TEST_P(SequencerContractTest, AwaitsNoChangeLongerThanAsked) {
  Put("a", "1");

  EXPECT_OK(sequencer_->AwaitChange(Key("a"), "old", kContractPatience));
  EXPECT_OK(sequencer_->AwaitChange(Key("a"), std::nullopt, kContractPatience));
  // Long enough for the look before the wait, on a busy machine too.
  EXPECT_OK(sequencer_->AwaitChange(Key("a"), "1", absl::Milliseconds(700)));
}

TEST_P(SequencerContractTest, ShowsAnnouncementsForTheLifeOfWhoMadeThem) {
  std::unique_ptr<Sequencer> other = Connect();
  ASSERT_OK(other->Announce(Key("a"), "1", absl::Seconds(60)));
  ASSERT_OK(other->Announce(Key("b"), "1", absl::Seconds(60)));
  EXPECT_THAT(ReadAll(), ElementsAre(SequencerRow{Key("a"), "1"}, SequencerRow{Key("b"), "1"}));

  ASSERT_OK(other->Announce(Key("a"), "2", absl::Seconds(60)));
  ASSERT_OK(other->Announce(Key("b"), "2", absl::Seconds(30)));
  EXPECT_THAT(ReadAll(), ElementsAre(SequencerRow{Key("a"), "2"}, SequencerRow{Key("b"), "2"}));

  ASSERT_OK(other->Withdraw(Key("a")));
  ASSERT_OK(other->Withdraw(Key("never announced")));
  EXPECT_THAT(ReadAll(), ElementsAre(SequencerRow{Key("b"), "2"}));

  other = nullptr;
  EXPECT_THAT(ReadAll(), IsEmpty());
}

INSTANTIATE_TEST_SUITE_P(Memory, SequencerContractTest, ::testing::Values(0));
INSTANTIATE_TEST_SUITE_P(OneEtcd, SequencerContractTest, ::testing::Values(1));
INSTANTIATE_TEST_SUITE_P(ThreeEtcds, SequencerContractTest, ::testing::Values(3));

}  // namespace
}  // namespace repotxn::cluster
