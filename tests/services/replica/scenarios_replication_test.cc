// Scenarios of comparable replicated stores that are no races: how a store comes to several nodes, how a node catches up, and what is
// left when another one falls silent.
#include <string>

#include "tests/txn/replicas.h"
#include "txn/format/store_file.h"

namespace repotxn::testing {
namespace {

using txn::CommitResult;

class ReplicationScenarioTest : public ::testing::Test {
 protected:
  CommitResult Set(size_t node, absl::string_view branch, int n) {
    return nodes_.world(node).Set(id_, Branch(branch), World::At(n));
  }
  void FoundWithARepository() {
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "r");
  }

  Replicas nodes_{3};
  RepositoryId id_;
};

// RAFT-05, RAFT-06, RLS-05: what is in the log and not in the files comes along.
TEST_F(ReplicationScenarioTest, TakesAStoreThatOneNodeHadWithItsLsnsGoingOn) {
  World& first = nodes_.world(0);
  ASSERT_THAT(first.Open(), IsOk());
  id_ = first.Create("r");
  ASSERT_TRUE(Set(0, "applied", 1).committed());
  ASSERT_THAT(first.store().Checkpoint(), IsOk());
  const CommitResult newest = Set(0, "logged", 2);
  ASSERT_TRUE(newest.committed());
  first.CrashAndKeep({CrashSurvival::kNothing});
  // In life the nodes' configuration names the store that is there; here it is the other way round.
  const StoreId replicated = *StoreId::FromHex(std::string(32, 'a'));
  const StoreId before = *StoreId::FromHex(std::string(32, 'b'));
  ASSERT_THAT(storage::WriteFile(first.fs(), txn::layout::StoreFile(), txn::StoreFileContent(replicated, before, wal::kBaseFormatLevel)), IsOk());
  ASSERT_THAT(first.fs().Remove(txn::layout::Metadata() / "STORE"), IsOk());

  ASSERT_THAT(nodes_.Open(0), IsOk());
  ASSERT_THAT(nodes_.replica(0).Found(nodes_.names()), IsOk());
  ASSERT_THAT(nodes_.replica(0).TakeOver(), IsOk());
  for (size_t i : {size_t{1}, size_t{2}}) {
    ASSERT_THAT(nodes_.Copy(i, 0), IsOk());
    ASSERT_THAT(nodes_.Open(i), IsOk());
  }
  const CommitResult next = Set(0, "replicated", 3);

  EXPECT_EQ(next.lsn, newest.lsn.Next());
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  for (size_t i = 0; i < nodes_.size(); ++i) {
    EXPECT_EQ(nodes_.world(i).Refs(id_),
              "HEAD ref: refs/heads/main\nrefs/heads/applied c1\nrefs/heads/logged c2\nrefs/heads/replicated c3\n");
    // B25: a position that one node tells means the same on another.
    EXPECT_EQ(nodes_.world(i).store().incarnation(), replicated);
  }
}

// RAFT-03
TEST_F(ReplicationScenarioTest, IsFoundedOnce) {
  FoundWithARepository();
  for (size_t i = 0; i < nodes_.size(); ++i) {
    EXPECT_THAT(nodes_.replica(i).Found({Node(i)}), StatusIs(absl::StatusCode::kAlreadyExists)) << "node " << i;
  }
  EXPECT_TRUE(Set(0, "main", 1).committed());
}

// ROUT-02: who judged by an old record that the owner is gone takes nothing from the one that came since.
TEST_F(ReplicationScenarioTest, TakesNothingFromAnOwnerThatCameMeanwhile) {
  FoundWithARepository();
  ASSERT_OK_AND_ASSIGN(const auto judged, nodes_.replica(2).log()->ReadRecord());
  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());

  EXPECT_THAT(nodes_.replica(2).TakeOver(judged), StatusIs(absl::StatusCode::kAborted));

  EXPECT_TRUE(Set(1, "main", 1).committed());
  EXPECT_FALSE(Set(2, "main", 2).committed());
}

// RLS-10 to RLS-13
TEST_F(ReplicationScenarioTest, FollowsALongLogInPieces) {
  FoundWithARepository();
  constexpr int kEntries = 300;
  for (int i = 0; i < kEntries; ++i) ASSERT_TRUE(Set(0, "main", i % 2).committed());
  int pieces = 0, entries = 0;
  while (true) {
    const wal::Lsn before = nodes_.world(1).store().committed_lsn();
    ASSERT_OK_AND_ASSIGN(const int applied, nodes_.replica(1).Follow());
    if (applied == 0) break;
    EXPECT_EQ(nodes_.world(1).store().committed_lsn().value(), before.value() + static_cast<uint64_t>(applied));
    entries += applied;
    ++pieces;
  }
  EXPECT_EQ(entries, kEntries);
  EXPECT_GT(pieces, 1);
  EXPECT_EQ(nodes_.world(1).Refs(id_), nodes_.world(0).Refs(id_));
}

// SNPS-03: nothing is kept for ever for a node that died while it copied the store.
TEST_F(ReplicationScenarioTest, LetsGoOfWhatACopyNeededWhenItsNodeFallsSilent) {
  FoundWithARepository();
  nodes_.LoseDisk(2);
  nodes_.world(2).fs().SetMutationHook([&](int64_t index, absl::string_view, const storage::StorePath&) {
    if (index == 10) nodes_.network().SetDown(nodes_.names()[2], true);
  });
  ASSERT_THAT(nodes_.Copy(2, 0), StatusIs(absl::StatusCode::kUnavailable));
  nodes_.world(2).fs().SetMutationHook({});
  txn::Store& source = nodes_.world(0).store();
  const uint64_t pinned = source.Metrics().oldest_snapshot_lsn;
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(source.RunBackgroundWork(), IsOk());
  ASSERT_EQ(source.Metrics().oldest_snapshot_lsn, pinned);

  nodes_.world(0).clock().Advance(absl::Minutes(3));
  ASSERT_THAT(source.RunBackgroundWork(), IsOk());

  EXPECT_GT(source.Metrics().oldest_snapshot_lsn, pinned);
}

}  // namespace
}  // namespace repotxn::testing
