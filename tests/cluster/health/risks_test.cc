#include "cluster/health/risks.h"

#include <functional>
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

TEST_F(RisksTest, ShowsTheCopyOfAMemberWithANewDiskAndOfAJoiningNode) {
  survey_.views.erase(c_);
  survey_.reports[c_.WithDisk(7)].copying = "is copying\n";
  survey_.reports[*wal::NodeName::Parse("d")].copying = "is copying";
  EXPECT_THAT(RisksOf(survey_), ElementsAre("node c is copying\\n"));
  EXPECT_THAT(WarningsOf(survey_, absl::UnixEpoch()), ElementsAre("node d is copying"));
}

TEST_F(RisksTest, OnlyWarnsOfTheProblemsOfAReader) {
  MemberStatus& reader = survey_.members.emplace_back();
  reader.name = *wal::NodeName::Parse("d");
  reader.is_reader = true;
  EXPECT_THAT(WarningsOf(survey_, absl::UnixEpoch()), ElementsAre("reader d does not answer"));
  NodeReport& report = survey_.reports[reader.name];
  EXPECT_THAT(WarningsOf(survey_, absl::UnixEpoch()), IsEmpty());
  report.etcd_error = "refused";
  report.fault = "has a full disk";
  EXPECT_THAT(WarningsOf(survey_, absl::UnixEpoch()), ElementsAre(HasSubstr("unreachable from node d"), "node d has a full disk"));
  EXPECT_THAT(RisksOf(survey_), IsEmpty());
}

TEST_F(RisksTest, WarnsOfExpiryAndOfSettingsThatDifferWithoutShowingHiddenOnes) {
  const absl::Time now = absl::UnixEpoch();
  constexpr int64_t kDay = 86400;
  for (const wal::NodeName& node : {a_, b_, c_}) {
    survey_.reports[node] = {.certificate_expiry = 31 * kDay, .settings = {{"lease", "3s"}, {"tokens", "hidden:1"}}};
  }
  EXPECT_THAT(WarningsOf(survey_, now), IsEmpty());
  survey_.reports[b_] = {.certificate_expiry = 29 * kDay, .settings = {{"lease", "5s"}, {"tokens", "hidden:2"}}};
  survey_.reports.erase(c_);
  EXPECT_THAT(WarningsOf(survey_, now),
              ElementsAre(HasSubstr("node b has a certificate that expires at 1970-01-30"), "the nodes differ in lease: 3s on a; 5s on b",
                          "the nodes differ in tokens: one set on a; another on b"));
}

TEST_F(RisksTest, NodesAreNamedThatAreAwayOrWereForTooLong) {
  survey_.views.erase(b_);
  EXPECT_THAT(RisksOf(survey_), ElementsAre("node b does not answer"));
  survey_.too_old = {b_};
  EXPECT_THAT(RisksOf(survey_), ElementsAre("node b is refused because its release is before 0.8.0: upgrade it"));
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

TEST_F(RisksTest, NamesWhatKeepsPushesFromWorking) {
  survey_.self = b_;
  survey_.lease = absl::Seconds(3);
  for (const wal::NodeName& node : {a_, b_, c_}) {
    survey_.reports[node] = {.is_owner = node == a_, .behind_ms = 10, .etcd_latency_ms = 5};
    survey_.members.push_back({.name = node, .addresses = {}, .is_alive = true, .is_replica = true, .is_owner = node == a_, .applied_lsn = {}});
  }
  EXPECT_THAT(RisksOf(survey_), IsEmpty());
  EXPECT_TRUE(IsWritable(survey_));

  const NodeReport full{.fault = "cannot write", .refuses_all_writes = true, .etcd_latency_ms = 5};
  struct Case {
    std::string risk;
    bool is_writable;
    std::function<void(Survey&)> change;
  };
  const std::vector<Case> cases = {
      {"etcd is unreachable from node a", false, [&](Survey& s) { s.reports[a_].etcd_error = "timeout"; }},
      {"etcd is unreachable from node b", true, [&](Survey& s) { s.reports[b_].etcd_error = "timeout"; s.are_rows_remembered = true; }},
      {"etcd is slow", true, [&](Survey& s) { s.reports[c_].etcd_latency_ms = 900; }},
      {"no node owns the log", false, [&](Survey& s) { s.rows.record->owner = {}; }},
      {"does not commit", false, [&](Survey& s) { s.reports[a_].is_owner = false; }},
      {"no owner is reachable", false, [&](Survey& s) { s.reports.erase(a_); s.views.erase(a_); }},
      {"node a cannot write", false, [&](Survey& s) { s.reports[a_] = full; }},
      {"node b cannot write", true, [&](Survey& s) { s.reports[b_] = full; }},
      {"node c cannot write", false, [&](Survey& s) { s.reports[b_] = s.reports[c_] = full; }},
      {"node c does not follow the log: a\\nb", true, [&](Survey& s) { s.reports[c_].not_following = "a\nb"; }},
      {"node c lags 40 entries", true, [&](Survey& s) { s.reports[c_].behind_ms = 9000; s.views[c_].committed.lsn = wal::Lsn(60); }},
      {"node c cannot reach the owner", true, [&](Survey& s) { s.reports[c_].unreachable = {a_}; }},
      {"node a cannot reach node c", false, [&](Survey& s) { s.reports[a_].unreachable = {b_, c_}; }},
      {"node a holds no lease", false, [&](Survey& s) { s.reports.erase(a_); s.members[0].is_alive = false; }},
      {"not initialized", false, [&](Survey& s) { s.rows = {}; }}};
  for (const Case& one : cases) {
    Survey survey = survey_;
    one.change(survey);
    EXPECT_THAT(RisksOf(survey), ::testing::Contains(HasSubstr(one.risk)));
    EXPECT_EQ(IsWritable(survey), one.is_writable) << one.risk;
  }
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
