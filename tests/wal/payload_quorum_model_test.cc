#include "tests/wal/payload_quorum_model.h"

#include <cstddef>
#include <iostream>
#include <ostream>

#include "absl/strings/str_join.h"
#include "gtest/gtest.h"
#include "tests/runner/labels.h"
#include "tests/wal/state_explorer.h"

REPOTXN_LABEL("All/PayloadQuorumTest.*", kSlow);
REPOTXN_LABEL("*", kNoSanitizer);

namespace repotxn::wal::payload_quorum {
namespace {

struct WholeCase {
  const char* name;
  Scenario scenario;
  size_t states;  // that there are; fewer, and something does not happen any more
};
std::ostream& operator<<(std::ostream& out, const WholeCase& value) { return out << value.name; }

// Goal: promises M1-M5 hold in every state that can be reached with all rules on, in any order of staging, requests and
// answers that are late, lost or repeated, following, checkpoints, trims and restarts. All at once is too much for
// every run, so each case leaves something out. All have 3 members, of which one may lose its disk for ever.
class PayloadQuorumTest : public ::testing::TestWithParam<WholeCase> {};

TEST_P(PayloadQuorumTest, KeepsItsPromisesInEveryState) {
  const Exploration result = Explore(Model(Rules(), GetParam().scenario));

  std::cout << result.states << " states\n";
  EXPECT_EQ(result.broken, "") << absl::StrJoin(result.trace, "\n");
  EXPECT_GE(result.states, GetParam().states);
}

INSTANTIATE_TEST_SUITE_P(
    All, PayloadQuorumTest,
    ::testing::Values(
        WholeCase{"ThreeProposalsAndOwners", {.proposals = 3, .epochs = 3, .losses = 1}, 817'836},
        WholeCase{"ThreeProposalsAndANewMember",
                  {.nodes = 4, .proposals = 3, .epochs = 1, .changes = 1, .losses = 1},
                  503'361},
        WholeCase{"ThreeProposalsAndARestore", {.proposals = 3, .epochs = 2, .losses = 1, .restores = 1}, 445'773},
        WholeCase{"TwoProposalsTwoOwnersANewMemberAndARestore",
                  {.nodes = 4, .proposals = 2, .epochs = 2, .changes = 1, .losses = 1, .restores = 1},
                  1'081'665}),
    [](const auto& test) { return test.param.name; });

// All at once takes a minute and a half, and 1 GB: --gtest_also_run_disabled_tests.
INSTANTIATE_TEST_SUITE_P(DISABLED_AllAtOnce, PayloadQuorumTest,
                         ::testing::Values(WholeCase{
                             "ThreeProposalsTwoOwnersANewMemberAndARestore",
                             {.nodes = 4, .proposals = 3, .epochs = 2, .changes = 1, .losses = 1, .restores = 1},
                             12'681'966}),
                         [](const auto& test) { return test.param.name; });

constexpr Scenario kOwners = {.proposals = 2, .epochs = 3, .losses = 1};
constexpr Scenario kNewMember = {.nodes = 4, .proposals = 2, .epochs = 2, .changes = 1, .losses = 1};
constexpr Scenario kRestore = {.proposals = 2, .epochs = 3, .restores = 1};
constexpr Scenario kRestoreAndNewMember = {.nodes = 4, .proposals = 2, .epochs = 2, .changes = 1, .restores = 1};

struct RuleCase {
  const char* name;  // what is done instead
  bool Rules::*rule;
  Scenario scenario;
  const char* broken;
};
std::ostream& operator<<(std::ostream& out, const RuleCase& value) { return out << value.name; }

// Goal: the model can fail, and every rule is needed: without it a promise is broken. Prints the shortest way there.
class PayloadQuorumRuleTest : public ::testing::TestWithParam<RuleCase> {};

TEST_P(PayloadQuorumRuleTest, IsMissedWhenItIsOff) {
  Rules rules;
  rules.*GetParam().rule = false;

  const Exploration result = Explore(Model(rules, GetParam().scenario));

  std::cout << absl::StrJoin(result.trace, "\n") << "\n=> " << result.broken << "\n";
  EXPECT_EQ(result.broken, GetParam().broken);
  EXPECT_FALSE(result.trace.empty());
}

constexpr char kTooFewDisks[] = "what is committed is on the disks of too few members";
constexpr char kTooFewStates[] = "what is trimmed is in the state of too few members";
constexpr char kRowMissing[] = "a row is neither in the backup nor in a node's log";
constexpr char kNoPayload[] = "nobody who is asked has the payload of a row";

INSTANTIATE_TEST_SUITE_P(
    Payload, PayloadQuorumRuleTest,
    ::testing::Values(RuleCase{"WipedAtRestart", &Rules::acknowledged_payload_survives, kOwners, kTooFewDisks},
                      RuleCase{"DiscardedWhenUnknown", &Rules::unknown_is_not_dead, kOwners, kTooFewDisks},
                      RuleCase{"MajorityOfOldMembers", &Rules::majority_is_of_compared_members, kNewMember,
                               kTooFewDisks},
                      RuleCase{"DroppedAtOwnCheckpoint", &Rules::payload_stays_with_its_row, kOwners, kNoPayload},
                      RuleCase{"OnlyThoseInTheRowAsked", &Rules::every_member_is_asked, kNewMember, kNoPayload},
                      RuleCase{"EmptyDiskUnderTheOldName", &Rules::lost_disk_loses_its_name, kOwners, kTooFewDisks}),
    [](const auto& test) { return test.param.name; });

INSTANTIATE_TEST_SUITE_P(
    Ownership, PayloadQuorumRuleTest,
    ::testing::Values(
        RuleCase{"RecordNotCompared", &Rules::groups_compare_record, kOwners, "a stale owner commits"},
        RuleCase{"HeadNotCompared", &Rules::groups_compare_head, kOwners, "an LSN is given twice"},
        RuleCase{"TrimInTheRecord", &Rules::trim_is_apart_from_record, kOwners,
                 "an owner whom nobody followed is refused as if somebody had"},
        RuleCase{"NoRowTakenForNotCommitted", &Rules::trimmed_row_is_no_answer, kOwners, kCalledNotCommitted},
        RuleCase{"OwnLogBelieved", &Rules::only_committed_is_believed, kOwners, "what is not committed is applied"},
        RuleCase{"HeadReadBeforeTheTakeOver", &Rules::take_over_returns_head, kOwners, kCalledNotCommitted},
        RuleCase{"OwnNameTakenForOwnership", &Rules::own_name_is_no_proof, kOwners, kCommittedAfterAll}),
    [](const auto& test) { return test.param.name; });

INSTANTIATE_TEST_SUITE_P(
    Trim, PayloadQuorumRuleTest,
    ::testing::Values(
        RuleCase{"BehindOneCheckpoint", &Rules::trim_waits_for_majority, kOwners, kTooFewStates},
        RuleCase{"BehindNodesThatAreJoining", &Rules::trim_counts_members_only, kNewMember, kTooFewStates},
        RuleCase{"RecordNotCompared", &Rules::trim_compares_record, kNewMember, kTooFewStates},
        RuleCase{"OldTrimNotCompared", &Rules::trim_compares_trim, kOwners, "rows above the trim are missing"}),
    [](const auto& test) { return test.param.name; });

INSTANTIATE_TEST_SUITE_P(
    Members, PayloadQuorumRuleTest,
    ::testing::Values(RuleCase{"CountedWithoutState", &Rules::members_count_with_state, kNewMember, kTooFewStates},
                      RuleCase{"CountedWithoutLog", &Rules::members_count_with_log, kRestoreAndNewMember, kRowMissing},
                      RuleCase{"CountedWithoutPayload", &Rules::members_count_with_payload, kNewMember, kNoPayload},
                      RuleCase{"HeadNotCompared", &Rules::change_compares_head, kNewMember, kTooFewDisks},
                      RuleCase{"TrimNotCompared", &Rules::change_compares_trim, kNewMember, kTooFewStates},
                      RuleCase{"OwnerLeaves", &Rules::owner_stays_member, kRestoreAndNewMember, kAnswerTakenBack}),
    [](const auto& test) { return test.param.name; });

INSTANTIATE_TEST_SUITE_P(
    Restore, PayloadQuorumRuleTest,
    ::testing::Values(RuleCase{"UpToWhatAMajorityKnows", &Rules::restore_asks_every_replica, kRestore,
                               "what a node has applied is not in the log"},
                      RuleCase{"BesideRunningNodes", &Rules::restore_finds_nodes_stopped, kRestore, kAnswerTakenBack},
                      RuleCase{"NotTrimmedToCheckpoints", &Rules::restore_trims_to_checkpoints, kRestore, kRowMissing},
                      RuleCase{"MembersOfTheBackup", &Rules::restore_is_a_change_of_members, kRestoreAndNewMember,
                               kTooFewDisks},
                      RuleCase{"NobodyKnowsAnyMore", &Rules::some_replica_knows, kRestore, kAnswerTakenBack}),
    [](const auto& test) { return test.param.name; });

}  // namespace
}  // namespace repotxn::wal::payload_quorum
