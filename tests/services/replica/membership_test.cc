#include "services/replica/membership.h"

#include <string>
#include <vector>

#include "storage/base/check.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

// Three nodes of one store, node 0 its owner, one repository "r", and a fourth node with an empty disk. Everything happens when the
// test says so. A test fails when a node is counted that lacks anything, when a change is made of what did not hold any more, or when
// one costs a commit.
class MembershipTest : public ::testing::Test {
 protected:
  void SetUp() override {
    nodes_.KeepNoInventories();  // Raising the format level counts as a configuration.
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "r");
    ASSERT_EQ(nodes_.Grow(), 3u);
  }
  void Set(absl::string_view branch, int n, size_t node = 0) {
    const txn::CommitResult result = nodes_.world(node).Set(id_, Branch(branch), World::At(n));
    ASSERT_TRUE(result.committed()) << result.status;
  }
  // A file too large for the entry: it travels as payload.
  void PutLargeFile(char letter) {
    const txn::CommitResult result = nodes_.world(0).store().Run({}, [&](txn::Transaction& txn) {
      return txn.PutFile(id_, "description", {.content = std::string(200'000, letter)});
    });
    ASSERT_TRUE(result.committed()) << result.status;
  }
  void ReportAndTrim(std::vector<size_t> nodes, uint64_t entries_max = UINT64_MAX) {
    for (const size_t i : nodes) {
      ASSERT_THAT(nodes_.world(i).store().Checkpoint(), IsOk());
      ASSERT_THAT(nodes_.replica(i).ReportAndTrim(entries_max), IsOk());
    }
  }
  std::vector<wal::NodeName> Members() { return nodes_.record().replicas; }
  wal::Lsn Trim() {
    for (const auto& [key, value] : nodes_.engine().rows()) {
      if (absl::EndsWith(key, "/trim")) return wal::DecodeReplicaPosition(value)->lsn;
    }
    return wal::Lsn::Zero();
  }

  Replicas nodes_{3};
  RepositoryId id_;
};

TEST_F(MembershipTest, AddsANodeThatHasFollowedAndCountsIt) {
  Set("main", 1);
  ASSERT_THAT(nodes_.Open(3), IsOk());

  ASSERT_THAT(nodes_.replica(0).ChangeMembers({Node(3), {}}), IsOk());

  EXPECT_EQ(Members(), (std::vector{Node(0), Node(1), Node(2), Node(3)}));
  EXPECT_EQ(nodes_.record().configuration, 2u);
  EXPECT_EQ(nodes_.world(3).store().committed_lsn(), nodes_.world(0).store().committed_lsn());
  Set("main", 2);
  ASSERT_THAT(nodes_.replica(3).TakeOver(), IsOk());
  for (int n = 0; n < 10; ++n) nodes_.world(3).PutObject(id_, MakeCommit(n));
  Set("main", 3, 3);
  ASSERT_THAT(nodes_.Follow(0), IsOk());
  EXPECT_THAT(nodes_.replica(0).ChangeMembers({Node(3), {}}), StatusIs(absl::StatusCode::kUnavailable)) << "not its owner";
  EXPECT_THAT(nodes_.replica(3).ChangeMembers({Node(3), {}}), StatusIs(absl::StatusCode::kAlreadyExists));
}

TEST_F(MembershipTest, ChangesNothingForANodeThatCannotBeAskedOrMayNotLeave) {
  EXPECT_THAT(nodes_.replica(0).ChangeMembers({Node(3), {}}), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_THAT(nodes_.replica(0).ChangeMembers({{}, Node(3)}), StatusIs(absl::StatusCode::kNotFound));
  EXPECT_THAT(nodes_.replica(0).ChangeMembers({{}, Node(0)}), StatusIs(absl::StatusCode::kFailedPrecondition));

  EXPECT_EQ(nodes_.record().configuration, 1u);
  Set("main", 1);
}

// Two would be left of which one is away: what the other has acknowledged would be on too few disks.
TEST_F(MembershipTest, RemovesNobodyWhoseLeavingLeavesTooFewWithEverything) {
  nodes_.Crash(2);

  EXPECT_THAT(nodes_.replica(0).ChangeMembers({{}, Node(1)}), StatusIs(absl::StatusCode::kUnavailable));
  ASSERT_THAT(nodes_.replica(0).ChangeMembers({{}, Node(2)}), IsOk());

  EXPECT_EQ(Members(), (std::vector{Node(0), Node(1)}));
  Set("main", 1);
}

TEST_F(MembershipTest, TakesNoOwnerThatHasLeft) {
  ASSERT_THAT(nodes_.replica(0).ChangeMembers({{}, Node(1)}), IsOk());
  Set("main", 1);

  EXPECT_THAT(nodes_.replica(1).TakeOver(), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(nodes_.replica(0).HandOver(Node(1)), StatusIs(absl::StatusCode::kInvalidArgument));

  ASSERT_THAT(nodes_.Follow(1), IsOk());
  EXPECT_EQ(nodes_.world(1).Refs(id_), "HEAD ref: refs/heads/main\nrefs/heads/main c1\n");
  Set("main", 2);
}

// An empty disk under the old name is another node.
TEST_F(MembershipTest, CountsANodeThatLostItsDiskOnlyWhenItHasEverythingAgain) {
  PutLargeFile('a');
  nodes_.LoseDisk(2);
  ASSERT_THAT(nodes_.Open(2), IsOk());
  const wal::NodeName reborn = nodes_.names()[2];
  EXPECT_THAT(nodes_.replica(2).TakeOver(), StatusIs(absl::StatusCode::kFailedPrecondition));

  ASSERT_THAT(nodes_.replica(0).ChangeMembers({reborn, Node(2)}), IsOk());

  EXPECT_EQ(Members(), (std::vector{Node(0), Node(1), reborn}));
  nodes_.Crash(0);
  nodes_.Crash(1);
  nodes_.Crash(2);
  ASSERT_THAT(nodes_.Open(2), IsOk());
  ASSERT_THAT(nodes_.replica(2).TakeOver(), IsOk());
  EXPECT_EQ(nodes_.world(2).Begin()->ReadFile(id_, "description")->content, std::string(200'000, 'a'));
}

// A21: the new member's copy of the store covers an entry whose row is still there, for a node that is away. When the others are gone,
// that one gets the payload from the new member, or from nobody.
class MemberWithoutPayloadTest : public MembershipTest {
 protected:
  absl::Status FollowAfterTheOthersAreGone() {
    ReportAndTrim({0, 1, 2, 0});
    nodes_.Crash(2);
    PutLargeFile('a');
    EXPECT_THAT(nodes_.Follow(1), IsOk());
    ReportAndTrim({0, 1});
    EXPECT_THAT(nodes_.Copy(3, 1), IsOk());
    EXPECT_THAT(nodes_.Open(3), IsOk());
    EXPECT_THAT(nodes_.replica(0).ChangeMembers({Node(3), Node(1)}), IsOk());
    nodes_.Crash(1);
    nodes_.Crash(0);
    EXPECT_THAT(nodes_.Open(2), IsOk());
    return nodes_.Follow(2);
  }
};
TEST_F(MemberWithoutPayloadTest, NeverCounts) { EXPECT_THAT(FollowAfterTheOthersAreGone(), IsOk()); }
TEST_F(MemberWithoutPayloadTest, IsMissedWhenItCounts) {
  const PlantedBug bug("txn.member_without_payload");
  EXPECT_FALSE(FollowAfterTheOthersAreGone().ok());
}

TEST_F(MembershipTest, ASlowNodeGoesOnFetchingPayloadWhereItStopped) {
  ReportAndTrim({0, 1, 2, 0});
  nodes_.Crash(2);
  for (char letter = 'A'; letter <= 'z'; ++letter) PutLargeFile(letter);
  ASSERT_THAT(nodes_.Follow(1), IsOk());
  ReportAndTrim({0, 1});
  ASSERT_THAT(nodes_.Copy(3, 1), IsOk());
  ASSERT_THAT(nodes_.Open(3), IsOk());
  nodes_.faulty(3).SetWatcher([&](FileOperation, const storage::StorePath&) {
    nodes_.world(3).clock().Advance(absl::Seconds(1));
  });

  std::vector<std::string> refusals;
  absl::Status added;
  while (!(added = nodes_.replica(0).ChangeMembers({Node(3), Node(1)})).ok()) {
    ASSERT_THAT(refusals, ::testing::Not(::testing::Contains(added.message())));
    refusals.emplace_back(added.message());
  }

  EXPECT_THAT(refusals, ::testing::Each(::testing::HasSubstr("has the payload only up to LSN")));
  EXPECT_GE(refusals.size(), 2u);
  nodes_.Crash(1);
  nodes_.Crash(0);
  ASSERT_THAT(nodes_.Open(2), IsOk());
  EXPECT_THAT(nodes_.Follow(2), IsOk());
}

class LongLogTest : public MembershipTest {
 protected:
  // Node 2 is down while the log grows, and node 3 then takes the place of `leaves`. Returns the log's head.
  wal::Lsn Replace(size_t leaves) {
    ReportAndTrim({0, 1, 2, 0});
    nodes_.Crash(2);
    for (char letter = '0'; letter <= 'z'; ++letter) PutLargeFile(letter);
    EXPECT_THAT(nodes_.Copy(3, 0), IsOk());
    EXPECT_THAT(nodes_.Open(3), IsOk());
    EXPECT_THAT(nodes_.replica(0).ChangeMembers({Node(3), Node(leaves)}), IsOk());
    return nodes_.replica(0).log()->head().position.lsn;
  }
};
TEST_F(LongLogTest, IsTrimmedInsteadOfFetchedByANewMember) {
  const wal::Lsn head = Replace(2);
  EXPECT_EQ(Trim(), head);
}
TEST_F(LongLogTest, StaysForAMemberThatIsDown) {
  const wal::Lsn head = Replace(1);
  EXPECT_LT(Trim(), head);
  nodes_.Crash(1);
  nodes_.Crash(0);
  ASSERT_THAT(nodes_.Open(2), IsOk());
  EXPECT_THAT(nodes_.Follow(2), IsOk());
}

// A20: who is joining holds the log back, and never has it trimmed.
TEST_F(MembershipTest, KeepsTheLogForANodeThatIsJoining) {
  Set("main", 1);
  for (const size_t i : {1U, 2U}) ASSERT_THAT(nodes_.Follow(i), IsOk());
  ReportAndTrim({0, 1, 2, 0});
  const wal::Lsn first = Trim();
  ASSERT_THAT(nodes_.Copy(3, 0), IsOk());
  Set("main", 2);
  for (const size_t i : {1U, 2U}) ASSERT_THAT(nodes_.Follow(i), IsOk());
  ReportAndTrim({0, 1, 2, 0});
  EXPECT_EQ(Trim(), first);

  ASSERT_THAT(nodes_.Open(3), IsOk());
  ASSERT_THAT(nodes_.Follow(3), IsOk());
  ReportAndTrim({3, 0});

  EXPECT_GT(Trim(), first);
}
class TrimBehindJoiningTest : public MembershipTest {
 protected:
  // Node 0 and two that are joining have a checkpoint, no other member has.
  void TrimWithTwoJoining() {
    ASSERT_EQ(nodes_.Grow(), 4u);
    Set("main", 1);
    for (const size_t i : {3U, 4U}) {
      ASSERT_THAT(nodes_.Open(i), IsOk());
      ASSERT_THAT(nodes_.Follow(i), IsOk());
    }
    ReportAndTrim({3, 4, 0}, /*entries_max=*/0);
  }
};
TEST_F(TrimBehindJoiningTest, NeverHappens) {
  TrimWithTwoJoining();
  EXPECT_EQ(Trim(), wal::Lsn::Zero());
}
TEST_F(TrimBehindJoiningTest, IsMissedWhenTheyCount) {
  const PlantedBug bug("wal.trim_counts_joining");
  TrimWithTwoJoining();
  EXPECT_GT(Trim(), wal::Lsn::Zero());
}

// The answer to the change is lost: the next group finds new members, and goes out again with the same entries.
TEST_F(MembershipTest, ProposesAGroupAgainThatMeetsNewMembers) {
  ASSERT_THAT(nodes_.Open(3), IsOk());
  for (int i = 0; i < 2; ++i) {
    nodes_.engine().MeetNext("n0", i == 0 ? ProposalFault::kAnswerLost : ProposalFault::kLost);
  }
  ASSERT_THAT(nodes_.replica(0).ChangeMembers({Node(3), Node(1)}), StatusIs(absl::StatusCode::kUnavailable));
  ASSERT_EQ(nodes_.record().configuration, 2u);
  const int64_t before = ProbeCount("wal.proposed_again_for_new_members");

  PutLargeFile('a');

  EXPECT_EQ(ProbeCount("wal.proposed_again_for_new_members"), before + 1);
  Set("main", 1);
  EXPECT_EQ(ProbeCount("wal.proposed_again_for_new_members"), before + 1);
  EXPECT_THAT(nodes_.replica(0).log()->ReadBarrier(), IsOk());
}

// A change that comes late: its new member may lack what was committed since.
class LateChangeTest : public MembershipTest {
 protected:
  uint64_t ConfigurationAfterwards() {
    EXPECT_THAT(nodes_.Open(3), IsOk());
    for (int i = 0; i < 2; ++i) nodes_.engine().MeetNext("n0", i == 0 ? ProposalFault::kDelayed : ProposalFault::kLost);
    EXPECT_THAT(nodes_.replica(0).ChangeMembers({Node(3), Node(1)}), StatusIs(absl::StatusCode::kUnavailable));
    PutLargeFile('a');
    nodes_.engine().Arrive(0);
    return nodes_.record().configuration;
  }
};
TEST_F(LateChangeTest, IsRefused) { EXPECT_EQ(ConfigurationAfterwards(), 1u); }
TEST_F(LateChangeTest, IsMissedWhenItDoesNotCompareTheHead) {
  const PlantedBug bug("wal.change_without_head");
  EXPECT_EQ(ConfigurationAfterwards(), 2u);
}

TEST_F(MembershipTest, GivesADrainedNodeNoOwnership) {
  ASSERT_THAT(nodes_.replica(0).SetDrained(Node(1), true), IsOk());
  EXPECT_THAT(nodes_.replica(0).SetDrained(Node(1), true), StatusIs(absl::StatusCode::kAlreadyExists));
  EXPECT_THAT(nodes_.replica(0).SetDrained(Node(2), true), StatusIs(absl::StatusCode::kFailedPrecondition))
      << "nobody could go on without node 0";
  EXPECT_THAT(nodes_.replica(0).SetDrained(Node(0), true), StatusIs(absl::StatusCode::kFailedPrecondition));

  EXPECT_THAT(nodes_.replica(1).TakeOver(), StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_THAT(nodes_.replica(0).HandOver(Node(1)), StatusIs(absl::StatusCode::kFailedPrecondition));
  Set("main", 1);

  ASSERT_THAT(nodes_.replica(0).SetDrained(Node(1), false), IsOk());
  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());
  Set("main", 2, 1);
}

}  // namespace
}  // namespace repotxn::testing
