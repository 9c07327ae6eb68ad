#include "services/replica/replica_engine.h"

#include <cerrno>
#include <string>

#include "storage/base/errno_status.h"
#include "tests/txn/replicas.h"

namespace repotxn::testing {
namespace {

using txn::CommitOutcome;
using txn::CommitResult;

// Three nodes of one store, node 0 its owner, one repository "r". Everything happens when the test says so. A test fails when a
// node shows something else than the others at the same entry, when an answer is taken back, or when a node that does not own the
// log changes anything.
class ReplicaTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_THAT(nodes_.Found(), IsOk());
    id_ = nodes_.Create(0, "r");
  }

  CommitResult Set(size_t node, absl::string_view branch, int n) {
    return nodes_.world(node).Set(id_, Branch(branch), World::At(n));
  }
  std::string Refs(size_t node) { return nodes_.world(node).Refs(id_); }
  // Every node shows `refs`.
  void ExpectEverywhere(const std::string& refs) {
    ASSERT_THAT(nodes_.FollowAll(), IsOk());
    for (size_t i = 0; i < nodes_.size(); ++i) EXPECT_EQ(Refs(i), refs) << "node " << i;
  }

  Replicas nodes_{3};
  RepositoryId id_;
};

TEST_F(ReplicaTest, ShowsOnEveryNodeWhatTheOwnerCommitted) {
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_TRUE(Set(0, "side", 2).committed());

  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/main c1\nrefs/heads/side c2\n");
}

// Above the inline bound a file travels as payload, which a majority has before the entry is committed [B3].
TEST_F(ReplicaTest, BringsLargeFilesToEveryNode) {
  const std::string content(200'000, 'x');
  const auto put = nodes_.world(0).store().Run({}, [&](txn::Transaction& txn) {
    return txn.PutFile(id_, "description", {.content = content});
  });
  ASSERT_TRUE(put.committed()) << put.status;

  ASSERT_THAT(nodes_.FollowAll(), IsOk());

  for (size_t i = 0; i < nodes_.size(); ++i) {
    auto file = nodes_.world(i).Begin()->ReadFile(id_, "description");
    ASSERT_THAT(file, IsOk());
    EXPECT_EQ(file->content, content);
  }
}

TEST_F(ReplicaTest, ReplicatesAManifestThatNoLocalLogCouldHold) {
  const std::string content(static_cast<size_t>(World::Options().segment_bytes / 4), 'x');
  const auto put = nodes_.world(0).store().Run({}, [&](txn::Transaction& txn) {
    return txn.PutKey(txn::KeySpace::OfStore(), "key", content);
  });
  ASSERT_TRUE(put.committed()) << put.status;

  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  for (size_t i = 0; i < nodes_.size(); ++i) {
    EXPECT_THAT(nodes_.world(i).store().Checkpoint(), IsOk());
    EXPECT_THAT(nodes_.world(i).Begin()->GetKey(txn::KeySpace::OfStore(), "key"), IsOkAndHolds(content));
  }
}

TEST_F(ReplicaTest, CommitsOnlyWhereTheLogIsOwned) {
  const CommitResult result = Set(1, "main", 1);

  EXPECT_EQ(result.outcome, CommitOutcome::kNotCommitted);
  EXPECT_THAT(result.status, StatusIs(absl::StatusCode::kUnavailable));
  ExpectEverywhere("HEAD ref: refs/heads/main\n");
}

// What it acknowledged is in the sequencer; another node goes on.
TEST_F(ReplicaTest, EndsItsServiceWhenItsOwnLogTakesNothingMore) {
  FaultRule failing;
  failing.operation = FileOperation::kSync;
  failing.path_prefix = "log";
  failing.status = absl::UnavailableError("injected");
  nodes_.faulty(0).AddRule(failing);
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(nodes_.world(0).store().Health(), IsOk());

  EXPECT_THAT(nodes_.world(0).store().RunBackgroundWork(), StatusIs(absl::StatusCode::kUnavailable));

  EXPECT_THAT(nodes_.world(0).store().Health(), StatusIs(absl::StatusCode::kUnavailable));
  EXPECT_EQ(Set(0, "main", 2).outcome, CommitOutcome::kNotCommitted);
  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());
  EXPECT_EQ(Refs(1), "HEAD ref: refs/heads/main\nrefs/heads/main c1\n");
}

// A paused owner that wakes: its epoch is over, whatever it believes.
TEST_F(ReplicaTest, RefusesAnOwnerThatWasReplacedAndShowsNothingOfIt) {
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());
  ASSERT_TRUE(Set(1, "main", 2).committed());

  const CommitResult late = Set(0, "late", 3);

  EXPECT_EQ(late.outcome, CommitOutcome::kNotCommitted);
  EXPECT_THAT(late.status, StatusIs(absl::StatusCode::kUnavailable));
  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/main c2\n");
  EXPECT_EQ(nodes_.world(0).store().OutcomeOf(late.transaction_id).outcome, CommitOutcome::kUnknown);
}

TEST_F(ReplicaTest, KeepsTheOutcomesThatThePreviousOwnerTold) {
  txn::Store& first = nodes_.world(0).store();
  const TransactionId fenced = first.NewTransactionId();
  const TransactionId empty = nodes_.world(0).Begin()->Commit().transaction_id;
  ASSERT_EQ(first.OutcomeOf(fenced).outcome, CommitOutcome::kNotCommitted);
  ASSERT_TRUE(first.OutcomeOf(empty).committed());
  const TransactionId written = Set(0, "main", 1).transaction_id;

  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());

  for (const TransactionId& id : {fenced, empty, written}) {
    txn::BeginOptions again;
    again.transaction_id = id;
    EXPECT_THAT(nodes_.world(1).store().Begin(again), StatusIs(absl::StatusCode::kFailedPrecondition));
    EXPECT_EQ(nodes_.world(1).store().OutcomeOf(id).committed(), id != fenced);
  }
}

TEST_F(ReplicaTest, HandsTheLogOverAndTakesItBack) {
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(nodes_.replica(0).HandOver(Node(2)), IsOk());
  EXPECT_EQ(Set(0, "main", 2).outcome, CommitOutcome::kNotCommitted);

  ASSERT_THAT(nodes_.replica(2).TakeOver(), IsOk());
  ASSERT_TRUE(Set(2, "main", 3).committed());
  ASSERT_THAT(nodes_.replica(0).TakeOver(), IsOk());
  ASSERT_TRUE(Set(0, "main", 4).committed());

  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/main c4\n");
}

// Who began before the log changed hands may have missed what others wrote [B20].
TEST_F(ReplicaTest, LetsATransactionBeginAgainThatIsOlderThanTheOwnership) {
  auto old = nodes_.world(0).Begin();
  ASSERT_THAT(old->UpdateRef(id_, {.name = Branch("old"), .expected = {}, .value = World::At(1)}), IsOk());
  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());
  ASSERT_TRUE(Set(1, "main", 2).committed());
  ASSERT_THAT(nodes_.replica(0).TakeOver(), IsOk());

  const CommitResult result = old->Commit();

  EXPECT_EQ(result.outcome, CommitOutcome::kNotCommitted);
  EXPECT_THAT(result.status, StatusIs(absl::StatusCode::kAborted));
  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/main c2\n");
}

// The answer was lost and the engine cut off: unknown, until somebody owns the log again. Both ways it may have gone.
TEST_F(ReplicaTest, TellsWhatBecameOfAnUnknownCommitOnceTheLogIsOwnedAgain) {
  for (const ProposalFault fault : {ProposalFault::kAnswerLost, ProposalFault::kLost}) {
    const bool was_applied = fault == ProposalFault::kAnswerLost;
    for (int i = 0; i < 2; ++i) nodes_.engine().MeetNext("n0", i == 0 ? fault : ProposalFault::kLost);
    const CommitResult unknown = Set(0, was_applied ? "there" : "lost", 1);
    ASSERT_EQ(unknown.outcome, CommitOutcome::kUnknown);
    ASSERT_EQ(nodes_.world(0).store().OutcomeOf(unknown.transaction_id).outcome, CommitOutcome::kUnknown);

    ASSERT_THAT(nodes_.replica(0).TakeOver(), IsOk());

    EXPECT_EQ(nodes_.world(0).store().OutcomeOf(unknown.transaction_id).outcome,
              was_applied ? CommitOutcome::kCommitted : CommitOutcome::kNotCommitted);
  }
  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/there c1\n");
}

TEST_F(ReplicaTest, GoesOnAfterASingleLostAnswerAsIfNothingHadBeen) {
  nodes_.engine().MeetNext("n0", ProposalFault::kAnswerLost);

  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_TRUE(Set(0, "main", 2).committed());

  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/main c2\n");
}

TEST_F(ReplicaTest, RecognizesItsOwnClaimWhenItWasSentTwice) {
  size_t node = 0;
  for (const ProposalFault fault : {ProposalFault::kRepeated, ProposalFault::kAnswerLost}) {
    const wal::ReplicaRecord before = nodes_.record();
    nodes_.engine().MeetNext(Node(++node).text(), fault);

    ASSERT_THAT(nodes_.replica(node).TakeOver(before), IsOk());

    EXPECT_EQ(nodes_.record().epoch, before.epoch + 1);
    EXPECT_TRUE(Set(node, "main", static_cast<int>(node)).committed());
  }
}

// The record is what the new claim would have written, but a group of the earlier process may still be on its way.
TEST_F(ReplicaTest, DoesNotAdoptTheClaimOfItsEarlierProcess) {
  const wal::ReplicaRecord before = nodes_.record();
  ASSERT_THAT(nodes_.replica(1).TakeOver(before), IsOk());
  nodes_.Crash(1);
  ASSERT_THAT(nodes_.Open(1), IsOk());

  ASSERT_THAT(nodes_.replica(1).TakeOver(before), IsOk());

  EXPECT_EQ(nodes_.record().epoch, before.epoch + 2);
  EXPECT_THAT(nodes_.replica(2).TakeOver(before), StatusIs(absl::StatusCode::kAborted));
}

// A19: an owner dies with entries that were never committed, another goes on, the first comes back.
TEST_F(ReplicaTest, BringsBackNothingThatWasNeverCommitted) {
  ASSERT_TRUE(Set(0, "main", 1).committed());
  for (int i = 0; i < 2; ++i) nodes_.engine().MeetNext("n0", ProposalFault::kLost);
  ASSERT_EQ(Set(0, "never", 2).outcome, CommitOutcome::kUnknown);
  ASSERT_THAT(nodes_.world(0).store().RunBackgroundWork(), IsOk());
  nodes_.Crash(0, {CrashSurvival::kEverything});
  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());
  ASSERT_TRUE(Set(1, "main", 3).committed());

  ASSERT_THAT(nodes_.Open(0), IsOk());

  EXPECT_EQ(Refs(0), "HEAD ref: refs/heads/main\nrefs/heads/main c1\n");
  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/main c3\n");
}

// A8: the replica restarts between its acknowledgement and its hearing of the commit, then the owner's disk is gone.
TEST_F(ReplicaTest, KeepsAcknowledgedPayloadOverARestart) {
  const std::string content(200'000, 'y');
  const auto put = nodes_.world(0).store().Run({}, [&](txn::Transaction& txn) {
    return txn.PutFile(id_, "description", {.content = content});
  });
  ASSERT_TRUE(put.committed()) << put.status;
  nodes_.Crash(1);
  nodes_.Crash(2);
  nodes_.Crash(0);
  ASSERT_THAT(nodes_.Open(1), IsOk());
  ASSERT_THAT(nodes_.Open(2), IsOk());

  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());

  auto file = nodes_.world(1).Begin()->ReadFile(id_, "description");
  ASSERT_THAT(file, IsOk());
  EXPECT_EQ(file->content, content);
}

// B3: what lost its conflict leaves nothing on the others; what nobody speaks of any more goes when a later epoch has written.
TEST_F(ReplicaTest, RemovesPayloadOfWhatWillNeverBeCommitted) {
  auto lost = nodes_.world(0).Begin();
  ASSERT_THAT(lost->PutFile(id_, "description", {.content = std::string(200'000, 'z')}), IsOk());
  ASSERT_THAT(lost->ReadRef(id_, Branch("main")), IsOk());
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(lost->Commit().status, StatusIs(absl::StatusCode::kAborted));
  lost.reset();

  const storage::StorePath payload = txn::layout::Payload();
  for (size_t i = 0; i < nodes_.size(); ++i) {
    ASSERT_OK_AND_ASSIGN(auto left, nodes_.world(i).fs().List(payload));
    std::erase_if(left, [](const auto& entry) { return entry.name == "journal-1"; });
    EXPECT_EQ(left.size(), 0u) << "node " << i;
  }
}

// A20, A23: rows go when every replica can do without them, and no trim looks like a change of ownership.
TEST_F(ReplicaTest, TrimsTheLogBehindTheSlowestReplica) {
  const auto entries = [&] {
    size_t count = 0;
    for (const auto& [key, value] : nodes_.engine().rows()) count += absl::StrContains(key, "/log/") ? 1 : 0;
    return count;
  };
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  for (size_t i : {size_t{1}, size_t{0}}) {
    ASSERT_THAT(nodes_.world(i).store().Checkpoint(), IsOk());
    ASSERT_THAT(nodes_.replica(i).ReportAndTrim(UINT64_MAX), IsOk());
  }
  EXPECT_GT(entries(), 0u);

  ASSERT_THAT(nodes_.world(2).store().Checkpoint(), IsOk());
  ASSERT_THAT(nodes_.replica(2).ReportAndTrim(UINT64_MAX), IsOk());
  ASSERT_TRUE(Set(0, "main", 2).committed());
  ASSERT_THAT(nodes_.world(0).store().Checkpoint(), IsOk());
  ASSERT_THAT(nodes_.replica(0).ReportAndTrim(UINT64_MAX), IsOk());

  EXPECT_EQ(entries(), 1u);
  ASSERT_TRUE(Set(0, "main", 3).committed());
  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/main c3\n");
}

TEST_F(ReplicaTest, TellsANodeThatWasAwayTooLongThatItNeedsACopy) {
  nodes_.Crash(2);
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(nodes_.Follow(1), IsOk());
  for (size_t i : {size_t{1}, size_t{0}}) {
    ASSERT_THAT(nodes_.world(i).store().Checkpoint(), IsOk());
    ASSERT_THAT(nodes_.replica(i).ReportAndTrim(0), IsOk());
  }

  ASSERT_THAT(nodes_.Open(2), IsOk());

  EXPECT_THAT(nodes_.replica(2).Follow(), StatusIs(absl::StatusCode::kOutOfRange));
}

// Read your writes on another node.
TEST_F(ReplicaTest, BeginsAtTheEntryThatTheCallerWasToldOf) {
  const CommitResult written = Set(0, "main", 1);
  txn::BeginOptions options;
  options.at_least = written.lsn;
  options.deadline = nodes_.world(1).clock().Now() - absl::Seconds(1);
  EXPECT_THAT(nodes_.world(1).store().Begin(options), StatusIs(absl::StatusCode::kDeadlineExceeded));

  ASSERT_THAT(nodes_.Follow(1), IsOk());

  EXPECT_THAT(nodes_.world(1).store().Begin(options), IsOk());
}

// A strict read: what anybody has acknowledged before it is in it. An owner that was replaced and does not know it may not say so.
TEST_F(ReplicaTest, TellsAStrictReaderHowFarHeHasToRead) {
  ASSERT_TRUE(Set(0, "main", 1).committed());
  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());
  const CommitResult written = Set(1, "main", 2);

  EXPECT_THAT(nodes_.world(0).store().ReadBarrier(), StatusIs(absl::StatusCode::kUnavailable));
  const auto lsn = nodes_.world(1).store().ReadBarrier();
  ASSERT_THAT(lsn, IsOk());
  EXPECT_GE(*lsn, written.lsn);
}

// Without the engine nothing is committed and everything is read; afterwards the node owns the log again.
TEST_F(ReplicaTest, ServesReadsWhileTheSequencerIsAway) {
  ASSERT_TRUE(Set(0, "main", 1).committed());
  nodes_.engine().CutOff("n0");

  EXPECT_FALSE(Set(0, "main", 2).committed());
  EXPECT_EQ(Set(0, "main", 3).outcome, CommitOutcome::kNotCommitted);
  EXPECT_EQ(Refs(0), "HEAD ref: refs/heads/main\nrefs/heads/main c1\n");

  nodes_.engine().Reconnect("n0");
  ASSERT_THAT(nodes_.replica(0).TakeOver(), IsOk());
  ASSERT_TRUE(Set(0, "main", 4).committed());
  ExpectEverywhere("HEAD ref: refs/heads/main\nrefs/heads/main c4\n");
}

// P11: what one node writes in one go another writes step by step.
TEST_F(ReplicaTest, EndsWithTheSameFilesHoweverItsWritesFall) {
  const auto write = [&](size_t node) {
    ASSERT_THAT(nodes_.Follow(node), IsOk());
    ASSERT_THAT(nodes_.world(node).store().Materialize(), IsOk());
  };
  for (int round = 0; round < 3; ++round) {
    // More than a repository may have loose: the owner packs them.
    for (int i = 0; i < 20; ++i) ASSERT_TRUE(Set(0, absl::StrCat("b", i), (i + round) % 10).committed());
    ASSERT_THAT(nodes_.world(0).store().RunBackgroundWork(), IsOk());
    write(1);
    ASSERT_TRUE(Set(0, "b3", 9 - round).committed());
    ASSERT_TRUE(nodes_.world(0).Set(id_, Branch("b4"), refs::RefValue::Absent()).committed());
    write(1);
    ASSERT_TRUE(Set(0, "b4", round).committed());
    write(1);
  }
  for (size_t i : {size_t{0}, size_t{1}, size_t{2}}) write(i);

  const storage::StorePath directory = txn::layout::RepositoryDirectory(id_);
  const std::string tree = nodes_.world(0).fs().DumpTree(directory);
  EXPECT_EQ(nodes_.world(1).fs().DumpTree(directory), tree);
  EXPECT_EQ(nodes_.world(2).fs().DumpTree(directory), tree);
}

TEST_F(ReplicaTest, RetriesEntriesAfterAReadError) {
  int stalls = 0;
  for (int n = 1; n <= 8; ++n) {
    const std::string content(200'000, static_cast<char>('a' + n));
    const auto put = [&](txn::Transaction& txn) { return txn.PutFile(id_, "description", {.content = content}); };
    ASSERT_THAT(nodes_.world(0).store().Run({}, put).status, IsOk());
    ASSERT_TRUE(Set(0, "main", n).committed());
    for (const size_t node : {size_t{1}, size_t{2}}) {
      nodes_.faulty(node).AddRule({.operation = FileOperation::kOpenForRead, .path_prefix = "payload/", .occurrence = (n + 1) / 2,
                                   .status = storage::ErrnoStatus(n % 2 == 0 ? EIO : EMFILE, "open"), .is_sticky = true});
      if (!nodes_.Follow(node).ok() && nodes_.replica(node).is_stalled()) {
        ++stalls;
        EXPECT_FALSE(nodes_.replica(node).TakeOver().ok());
        EXPECT_EQ(nodes_.record().owner, Node(0));
      }
      nodes_.faulty(node).ClearRules();
    }
    // Node 2 restarts instead of retrying.
    ASSERT_THAT(nodes_.world(2).store().Close(), IsOk());
    nodes_.Crash(2);
    ASSERT_THAT(nodes_.Open(2), IsOk());
    ExpectEverywhere(Refs(0));
    EXPECT_EQ(nodes_.world(1).Begin()->ReadFile(id_, "description").value().content, content);
  }
  EXPECT_GE(stalls, 4);
}

TEST_F(ReplicaTest, CountsWhatItDoesForTheOthers) {
  const auto put = nodes_.world(0).store().Run({}, [&](txn::Transaction& txn) {
    return txn.PutFile(id_, "description", {.content = std::string(200'000, 'x')});
  });
  ASSERT_TRUE(put.committed()) << put.status;
  const txn::StoreMetrics metrics = nodes_.world(0).store().Metrics();
  EXPECT_EQ(metrics.payload_staged.count(), 1);
  EXPECT_EQ(metrics.group_awaited.count(), metrics.commits);
  EXPECT_EQ(metrics.entry_applied.count(), metrics.commits);
  EXPECT_GE(nodes_.replica(0).Metrics().payload_bytes_sent, 400'000);

  nodes_.world(2).clock().Advance(absl::Seconds(5));
  EXPECT_EQ(nodes_.replica(2).Metrics().behind, absl::Seconds(5));
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  EXPECT_EQ(nodes_.replica(2).Metrics().behind, absl::ZeroDuration());

  ASSERT_THAT(nodes_.replica(1).TakeOver(), IsOk());
  ASSERT_THAT(nodes_.FollowAll(), IsOk());
  EXPECT_EQ(nodes_.replica(0).Metrics().taken_over, 1);
  EXPECT_EQ(nodes_.replica(0).Metrics().lost, 1);
  EXPECT_EQ(nodes_.replica(1).Metrics().taken_over, 1);
  EXPECT_EQ(nodes_.replica(1).Metrics().lost, 0);
}

}  // namespace
}  // namespace repotxn::testing
