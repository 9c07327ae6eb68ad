#include "cluster/risks.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace repotxn::cluster {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Goal: one look tells whether the loss of a node would lose anything, and nothing is called a risk that passes by itself.
class RisksTest : public ::testing::Test {
 protected:
  RisksTest() {
    for (const wal::NodeName& node : {a_, b_, c_}) survey_.views[node].committed.lsn = wal::Lsn(100);
    wal::ReplicaRecord& record = survey_.rows.record.emplace();
    record.replicas = {a_, b_, c_};
    record.owner = a_;
    record.epoch = 3;
    survey_.rows.head.emplace().position.lsn = wal::Lsn(100);
    survey_.rows.trim.emplace().lsn = wal::Lsn(50);
  }

  const wal::NodeName a_ = *wal::NodeName::Parse("a"), b_ = *wal::NodeName::Parse("b"), c_ = *wal::NodeName::Parse("c");
  Survey survey_;
};

TEST_F(RisksTest, NothingIsOneThatIsTheWorkOfAMoment) {
  EXPECT_THAT(RisksOf(survey_), IsEmpty());
  survey_.views[c_].committed.lsn = wal::Lsn(60);
  survey_.payload_copies_min = 2;
  EXPECT_THAT(RisksOf(survey_), IsEmpty());
}

TEST_F(RisksTest, NodesAreNamedThatAreAwayOrWereForTooLong) {
  survey_.views.erase(b_);
  EXPECT_THAT(RisksOf(survey_), ElementsAre("node b does not answer"));
  survey_.views[b_] = wal::ReplicaView();
  EXPECT_THAT(RisksOf(survey_), ElementsAre(HasSubstr("node b was away")));
  survey_.views.erase(b_);
  survey_.views.erase(c_);
  EXPECT_THAT(RisksOf(survey_), ElementsAre(HasSubstr("no majority"), HasSubstr("node b"), HasSubstr("node c")));
}

TEST_F(RisksTest, PayloadIsOneThatTooFewHave) {
  survey_.payload_copies_min = 1;
  EXPECT_THAT(RisksOf(survey_), ElementsAre(HasSubstr("on 1 of")));
}

TEST_F(RisksTest, ASequencerIsOneThatKnowsLessThanANode) {
  survey_.views[c_].committed.lsn = wal::Lsn(101);
  EXPECT_THAT(RisksOf(survey_), ElementsAre(HasSubstr("restored from a backup")));
  survey_.rows = wal::DecidingRows();
  EXPECT_THAT(RisksOf(survey_), ElementsAre(HasSubstr("no replicas")));
}

TEST_F(RisksTest, PayloadIsWhereItWasAcknowledgedAndWhereTheEntryWasApplied) {
  survey_.views[b_].committed.lsn = survey_.views[c_].committed.lsn = wal::Lsn(98);
  const auto copies = [this](const std::vector<PayloadRow>& rows) {
    return LeastPayloadCopies(*survey_.rows.record, survey_.views, rows);
  };

  EXPECT_EQ(copies({}), std::nullopt);
  EXPECT_EQ(copies({{wal::Lsn(98), {a_, b_}}}), 3u);
  EXPECT_EQ(copies({{wal::Lsn(98), {a_, b_}}, {wal::Lsn(99), {a_, b_}}}), 2u);
  survey_.views.erase(b_);
  EXPECT_EQ(copies({{wal::Lsn(99), {a_, b_}}}), 1u);
}

}  // namespace
}  // namespace repotxn::cluster
