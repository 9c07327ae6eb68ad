#include "wal/replicated/replica_proposals.h"

#include <string>
#include <vector>

#include "tests/wal/wal_fixtures.h"

namespace repotxn::wal {
namespace {

NodeName Named(absl::string_view name) { return *NodeName::Parse(name); }

// Three replicas, "a" their owner. A test fails when a change is taken that leaves the store without an owner or a member, or when an
// answer is read as something that it does not say.
class ReplicaRecordTest : public ::testing::Test {
 protected:
  ReplicaRecordTest() {
    record_.configuration = 4;
    record_.replicas = {Named("a"), Named("b"), Named("c")};
    record_.owner = Named("a");
    record_.epoch = 7;
  }
  absl::StatusCode Changed(const char* joins, const char* leaves) {
    MemberChange change;
    if (*joins != '\0') change.joins = Named(joins);
    if (*leaves != '\0') change.leaves = Named(leaves);
    return ChangedRecord(record_, change).status().code();
  }
  ReplicaRecord record_;
};

TEST_F(ReplicaRecordTest, ChangesByOneNodeEachWay) {
  ASSERT_OK_AND_ASSIGN(const ReplicaRecord next, ChangedRecord(record_, {Named("b.0000000a"), Named("b")}));

  EXPECT_EQ(next.replicas, (std::vector{Named("a"), Named("b.0000000a"), Named("c")}));
  EXPECT_EQ(next.configuration, 5u);
  EXPECT_EQ(next.epoch, 7u);
  EXPECT_THAT(DecodeRecord(EncodeRecord(next)), testing::IsOkAndHolds(next));
}

TEST_F(ReplicaRecordTest, RefusesWhatIsDoneOrCannotBe) {
  EXPECT_EQ(Changed("b", ""), absl::StatusCode::kAlreadyExists);
  EXPECT_EQ(Changed("b", "d"), absl::StatusCode::kAlreadyExists);
  EXPECT_EQ(Changed("", "d"), absl::StatusCode::kNotFound);
  EXPECT_EQ(Changed("e", "d"), absl::StatusCode::kNotFound);
  EXPECT_EQ(Changed("d", "a"), absl::StatusCode::kFailedPrecondition);
  for (const char* const name : {"d", "e", "f", "g"}) record_.replicas.push_back(Named(name));
  EXPECT_EQ(Changed("h", ""), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(Changed("h", "g"), absl::StatusCode::kOk);
  record_.replicas = {Named("b")};
  record_.owner = NodeName();
  EXPECT_EQ(Changed("", "b"), absl::StatusCode::kFailedPrecondition);
}

TEST_F(ReplicaRecordTest, LeavesAMajorityThatMayOwnTheLog) {
  ASSERT_OK_AND_ASSIGN(record_, DrainedRecord(record_, Named("b"), true));
  EXPECT_TRUE(record_.IsDrained(Named("b")));
  EXPECT_THAT(DecodeRecord(EncodeRecord(record_)), testing::IsOkAndHolds(record_));

  EXPECT_THAT(DrainedRecord(record_, Named("c"), true), testing::StatusIs(absl::StatusCode::kFailedPrecondition));
  EXPECT_EQ(Changed("", "c"), absl::StatusCode::kFailedPrecondition) << "of two, one would be left";
  ASSERT_OK_AND_ASSIGN(const ReplicaRecord without, ChangedRecord(record_, {{}, Named("b")}));
  EXPECT_TRUE(without.drained.empty());
}

// A19, A21, A24: what an owner makes of a proposal that was not applied.
TEST_F(ReplicaRecordTest, TellsNewMembersFromANewOwnerAndFromARowThatIsGone) {
  const SealedEntry newest = SealRun({}, 3, 7).back();
  const auto judge = [&](const ReplicaRecord& now, uint64_t head) {
    LogHead shown;
    shown.position.lsn = Lsn(head);
    return JudgeAppend(record_, newest, /*is_applied=*/false, {now, shown, std::nullopt});
  };
  ReplicaRecord reconfigured = record_, replaced = record_;
  ++reconfigured.configuration;
  ++replaced.epoch;
  replaced.owner = Named("b");

  EXPECT_EQ(judge(reconfigured, 2), AppendVerdict::kReconfigured);
  EXPECT_EQ(judge(reconfigured, 3), AppendVerdict::kUnknown);
  EXPECT_EQ(judge(replaced, 2), AppendVerdict::kNotCommitted);
  EXPECT_EQ(judge(replaced, 3), AppendVerdict::kUnknown);
}

// A20.
TEST_F(ReplicaRecordTest, TrimsBehindAMajorityOfItsMembersAndBeforeWhoeverIsJoining) {
  const auto target = [&](std::vector<std::pair<const char*, uint64_t>> told, bool force) {
    std::vector<ReplicaPosition> positions;
    for (const auto& [name, lsn] : told) positions.push_back({Named(name), {Lsn(lsn), {}}});
    return TrimTarget(record_, std::move(positions), force).lsn.value();
  };

  EXPECT_EQ(target({{"a", 9}, {"b", 7}, {"c", 3}}, false), 3u);
  EXPECT_EQ(target({{"a", 9}, {"b", 7}, {"c", 3}}, true), 7u);
  EXPECT_EQ(target({{"a", 9}, {"b", 7}}, false), 0u);
  EXPECT_EQ(target({{"a", 9}, {"d", 8}, {"e", 8}}, true), 0u);
  EXPECT_EQ(target({{"a", 9}, {"b", 7}, {"c", 8}, {"d", 5}}, false), 5u);
  EXPECT_EQ(target({{"a", 9}, {"b", 7}, {"c", 8}, {"d", 5}}, true), 8u);
}

TEST(NodeNameTest, HasOneFormForANodeAndItsDisks) {
  EXPECT_EQ(Named("c").WithDisk(0x1f3a).text(), "c.00001f3a");
  EXPECT_EQ(Named("c.00001f3a").plain(), Named("c"));
  EXPECT_EQ(Named("c.00001f3a").WithDisk(1), Named("c.00000001"));
  for (const char* const text : {"", ".00001f3a", "c.", "c.1f3a", "c.00001F3A", "c.00001f3a.00001f3a", "C", "a/b"}) {
    EXPECT_THAT(NodeName::Parse(text), testing::StatusIs(absl::StatusCode::kInvalidArgument)) << text;
  }
  EXPECT_TRUE(NodeName::Parse(std::string(23, 'x')).ok());
  EXPECT_FALSE(NodeName::Parse(std::string(24, 'x')).ok());
}

}  // namespace
}  // namespace repotxn::wal
