#include "tests/support/memory_sequencer.h"

#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/runner/labels.h"
#include "tests/support/status_matchers.h"

REPOTXN_LABEL("*", kThreads);

namespace repotxn::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;
using ::testing::UnorderedElementsAre;
using wal::Decision;
using wal::Proposal;
using wal::SequencerRow;

constexpr absl::Duration kPatience = absl::Seconds(20);

// The faults of the fake, each as the contract allows it; what it does without faults is the conformance suite's. One
// thread, no clock.
class MemorySequencerTest : public ::testing::Test {
 protected:
  // Counts `key` up from `from`, and shows what is there.
  static Proposal Next(const std::string& key, int from) {
    Proposal proposal;
    proposal.expectations = {{key, from == 0 ? std::nullopt : std::optional<std::string>(absl::StrCat(from))}};
    proposal.changes = {{key, absl::StrCat(from + 1), ""}};
    proposal.reads = {{key, "", 0}};
    return proposal;
  }
  absl::StatusOr<Decision> Propose(const Proposal& proposal) { return a_->Propose(proposal, kPatience); }

  MemoryEngine engine_{MemoryEngine::Waiting::kNever};
  std::unique_ptr<wal::Sequencer> a_ = engine_.Connect("a");
  std::unique_ptr<wal::Sequencer> b_ = engine_.Connect("b");
};

TEST_F(MemorySequencerTest, AnAnswerIsLostAfterTheProposalWasApplied) {
  engine_.MeetNext("a", ProposalFault::kAnswerLost);

  EXPECT_THAT(Propose(Next("k", 0)), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("k", "1")));
  ASSERT_OK_AND_ASSIGN(const Decision again, Propose(Next("k", 0)));
  EXPECT_FALSE(again.is_applied);
  EXPECT_THAT(again.reads, ElementsAre(ElementsAre(SequencerRow{"k", "1"})));
}

TEST_F(MemorySequencerTest, AProposalIsLost) {
  engine_.MeetNext("a", ProposalFault::kLost);

  EXPECT_THAT(Propose(Next("k", 0)), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(engine_.rows(), IsEmpty());
  EXPECT_EQ(engine_.late_count(), 0u);
}

TEST_F(MemorySequencerTest, LateProposalsArriveInTheOrderOfTheTest) {
  for (int i = 0; i < 3; ++i) engine_.MeetNext("a", ProposalFault::kDelayed);
  for (int i = 0; i < 3; ++i) {
    EXPECT_THAT(Propose({{}, {{"k", absl::StrCat(i), ""}}, {}}), StatusIs(absl::StatusCode::kUnavailable));
  }
  ASSERT_EQ(engine_.late_count(), 3u);
  EXPECT_THAT(engine_.rows(), IsEmpty());

  engine_.Arrive(2);
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("k", "2")));
  engine_.Arrive(0);
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("k", "0")));
  EXPECT_EQ(engine_.late_count(), 1u);
}

TEST_F(MemorySequencerTest, AProposalThatArrivesTwiceFindsItself) {
  engine_.MeetNext("a", ProposalFault::kRepeated);

  ASSERT_OK_AND_ASSIGN(const Decision decision, Propose(Next("k", 0)));

  EXPECT_FALSE(decision.is_applied);
  EXPECT_THAT(decision.reads, ElementsAre(ElementsAre(SequencerRow{"k", "1"})));
}

TEST_F(MemorySequencerTest, AnEchoArrivesAfterOthers) {
  engine_.MeetNext("a", ProposalFault::kEchoed);
  ASSERT_OK_AND_ASSIGN(const Decision decision, Propose({{}, {{"k", "a", ""}}, {}}));
  EXPECT_TRUE(decision.is_applied);
  ASSERT_OK(b_->Propose({{}, {{"k", "b", ""}}, {}}, kPatience));

  engine_.Arrive(0);

  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("k", "a")));
}

TEST_F(MemorySequencerTest, WhoIsCutOffHearsItAtOnceAndAloneAndTheRestGoesOn) {
  engine_.CutOff("a");

  EXPECT_THAT(Propose(Next("k", 0)), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(a_->Read({"k", "", 0}, kPatience), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(a_->AwaitChange("k", std::nullopt, kPatience), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(engine_.rows(), IsEmpty());
  EXPECT_OK(b_->Propose(Next("k", 0), kPatience));

  engine_.Reconnect("a");
  EXPECT_OK(Propose(Next("k", 1)));
}

TEST_F(MemorySequencerTest, AFullEngineAppliesNothingAndStillShowsWhatItHas) {
  ASSERT_OK(Propose(Next("k", 0)));
  engine_.SetFull(true);

  EXPECT_THAT(Propose(Next("k", 1)), StatusIs(absl::StatusCode::kResourceExhausted));
  EXPECT_THAT(a_->Announce("a", "1", absl::Seconds(1)), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(a_->Read({"k", "", 0}, kPatience), IsOkAndHolds(ElementsAre(SequencerRow{"k", "1"})));

  engine_.SetFull(false);
  EXPECT_OK(Propose(Next("k", 1)));
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("a", "1"), Pair("k", "2")));
}

TEST_F(MemorySequencerTest, ReadsAreAsOldAsTheTestWantsAndProposalsAreNot) {
  for (int i = 0; i < 4; ++i) ASSERT_OK(Propose(Next("k", i)));
  ASSERT_OK(Propose({{}, {{"k", std::nullopt, "z"}}, {}}));

  engine_.SetReadAge("a", 1);
  EXPECT_THAT(a_->Read({"k", "", 0}, kPatience), IsOkAndHolds(ElementsAre(SequencerRow{"k", "4"})));
  engine_.SetReadAge("a", 3);
  EXPECT_THAT(a_->Read({"k", "", 0}, kPatience), IsOkAndHolds(ElementsAre(SequencerRow{"k", "2"})));
  engine_.SetReadAge("a", 1000);
  EXPECT_THAT(a_->Read({"k", "", 0}, kPatience), IsOkAndHolds(IsEmpty()));
  ASSERT_OK_AND_ASSIGN(const Decision decision, Propose(Next("k", 0)));
  EXPECT_TRUE(decision.is_applied);
}

TEST_F(MemorySequencerTest, AnnouncementsLapseWhileTheirNodeIsAwayAndComeBackWithIt) {
  ASSERT_OK(a_->Announce("a", "1", absl::Seconds(10)));
  ASSERT_OK(b_->Announce("b", "1", absl::Seconds(10)));
  engine_.AdvanceTime(absl::Seconds(60));
  engine_.CutOff("a");

  engine_.AdvanceTime(absl::Seconds(9));
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("a", "1"), Pair("b", "1")));
  engine_.AdvanceTime(absl::Seconds(1));
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("b", "1")));

  EXPECT_THAT(a_->Announce("a", "2", absl::Seconds(10)), StatusIs(absl::StatusCode::kUnavailable));
  engine_.Reconnect("a");
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("a", "2"), Pair("b", "1")));
}

TEST_F(MemorySequencerTest, AnnouncementsOfANodeThatCrashedLapse) {
  ASSERT_OK(a_->Announce("a", "1", absl::Seconds(10)));
  engine_.CutOff("a");
  a_ = nullptr;
  engine_.Reconnect("a");
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("a", "1")));

  engine_.AdvanceTime(absl::Seconds(10));

  EXPECT_THAT(engine_.rows(), IsEmpty());
}

TEST_F(MemorySequencerTest, ABackupBringsTheOldStateBackAndWhatIsLateStillArrives) {
  ASSERT_OK(Propose(Next("k", 0)));
  const auto backup = engine_.TakeBackup();
  engine_.MeetNext("a", ProposalFault::kEchoed);
  ASSERT_OK(Propose(Next("k", 1)));
  ASSERT_OK(b_->Announce("b", "1", absl::Seconds(10)));

  engine_.Restore(*backup);

  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("b", "1"), Pair("k", "1")));
  engine_.Arrive(0);
  EXPECT_THAT(engine_.rows(), ElementsAre(Pair("b", "1"), Pair("k", "2")));
}

// Two nodes count up under every fault at once. What each hears follows the seed, and the count is right whatever
// happens: an unknown proposal is sent again until somebody's answer shows what came of it.
TEST_F(MemorySequencerTest, ChanceFollowsTheSeed) {
  const auto play = [](uint64_t seed) {
    MemoryEngine engine(MemoryEngine::Waiting::kNever, seed);
    std::string heard;
    const std::vector<std::string> names = {"a", "b"};
    std::vector<std::unique_ptr<wal::Sequencer>> nodes;
    for (const std::string& name : names) {
      engine.SetChances(name, {.answer_lost = 100, .lost = 100, .delayed = 100, .repeated = 100, .echoed = 100,
                               .arrival = 300, .stale_read = 300});
      nodes.push_back(engine.Connect(name));
    }
    for (int count = 0, turn = 0; count < 200; ++turn) {
      const auto decision = nodes[static_cast<size_t>(turn % 2)]->Propose(Next("k", count), kPatience);
      heard += !decision.ok() ? '?' : decision->is_applied ? '+' : '-';
      if (!decision.ok()) continue;
      EXPECT_EQ(decision->reads.front().front().value, absl::StrCat(count + 1));
      ++count;
    }
    return heard;
  };

  const std::string heard = play(1);
  for (const char kind : {'?', '+', '-'}) EXPECT_NE(heard.find(kind), std::string::npos) << heard;
  EXPECT_EQ(play(1), heard);
  EXPECT_NE(play(2), heard);
}

TEST(MemorySequencerThreads, WhoAwaitsAChangeIsWokenWhenTheNodeIsCutOff) {
  MemoryEngine engine;
  const auto sequencer = engine.Connect("a");
  absl::Status status;
  std::thread waiting([&] { status = sequencer->AwaitChange("k", std::nullopt, absl::InfiniteDuration()); });

  engine.CutOff("a");
  waiting.join();

  EXPECT_THAT(status, StatusIs(absl::StatusCode::kUnavailable));
}

}  // namespace
}  // namespace repotxn::testing
