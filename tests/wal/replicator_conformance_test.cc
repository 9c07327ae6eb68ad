// The contract of wal/log/replicator.h, for every implementation: a log on one node, and one that a sequencer and other nodes keep.
//
// Each gives a world that can be opened, and opened again as after a crash.
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/memory_peer_link.h"
#include "tests/support/memory_sequencer.h"
#include "tests/wal/wal_fixtures.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/transfer/payload_copies.h"

namespace repotxn::wal {
namespace {

class ReplicatorWorld {
 public:
  virtual ~ReplicatorWorld() = default;
  // A replicator that has not acquired anything yet. The one before is gone.
  virtual std::unique_ptr<Replicator> Open() = 0;
  // The machine stops: what was not durable is lost.
  virtual void Crash() = 0;
  // Makes the next group fail while it is on its way.
  virtual void FailNextGroup() = 0;
  virtual void Heal() = 0;
};
using ReplicatorWorldFactory = std::function<std::unique_ptr<ReplicatorWorld>()>;

class ReplicatorConformance : public ::testing::TestWithParam<ReplicatorWorldFactory> {
 protected:
  void SetUp() override {
    world_ = GetParam()();
    Reopen();
  }
  void Reopen() {
    replicator_ = nullptr;
    replicator_ = world_->Open();
    ASSERT_OK_AND_ASSIGN(const LogTail tail, replicator_->Acquire());
    tail_ = tail;
  }
  AppendOutcome Append(size_t entries) {
    auto run = SealRun({tail_.last, tail_.chain}, entries, tail_.epoch);
    const LogPosition last =
        run.empty() ? LogPosition{tail_.last, tail_.chain} : PositionOf(run.back());
    const AppendOutcome outcome = AppendGroup(replicator_.get(), std::move(run));
    if (outcome == AppendOutcome::kCommitted) {
      tail_.last = last.lsn;
      tail_.chain = last.chain;
    }
    return outcome;
  }
  std::vector<uint64_t> Numbers() {
    const auto entries = ReadAll(replicator_.get(), Lsn(1));
    EXPECT_OK(entries);
    return NumbersOf(*entries, Lsn(1));
  }

  std::unique_ptr<ReplicatorWorld> world_;
  std::unique_ptr<Replicator> replicator_;
  LogTail tail_;
};

class LocalWorld : public ReplicatorWorld {
 public:
  LocalWorld() : memory_(std::make_unique<MemoryFileSystem>()) { Wrap(); }
  std::unique_ptr<Replicator> Open() override { return OpenLog(faulty_.get()); }
  void Crash() override {
    memory_ = memory_->CrashClone({CrashSurvival::kNothing});
    Wrap();
  }
  void FailNextGroup() override { faulty_->AddRule(FaultAt(FileOperation::kSync)); }
  void Heal() override { faulty_->ClearRules(); }

 private:
  void Wrap() {
    auto wrapped = std::make_unique<FaultFileSystem>(memory_.get());
    old_.push_back(std::move(faulty_));
    faulty_ = std::move(wrapped);
  }

  std::unique_ptr<MemoryFileSystem> memory_;
  std::unique_ptr<FaultFileSystem> faulty_;
  // Outlive the files that were opened through them.
  std::vector<std::unique_ptr<FaultFileSystem>> old_;
};

using testing::MemoryEngine;
using testing::MemoryNetwork;
using testing::ProposalFault;

NodeName ReplicaNamed(absl::string_view name) { return *NodeName::Parse(name); }
StoreId TheStore() { return IdOf<StoreId>(1); }

// The replicator of one node, with what stands around it in a node. To acquire it is to take the log over.
class OwnedLog : public Replicator {
 public:
  OwnedLog(MemoryEngine* engine, MemoryNetwork* network, storage::FileSystem* fs, const NodeName& name)
      : sequencer_(engine->Connect(name.text())), link_(network->Connect(name)), payloads_(fs) {
    EXPECT_OK(payloads_.Initialize());
    PayloadCopies::Options copies;
    copies.calls.threads = 0;
    copies_ = std::make_unique<PayloadCopies>(link_.get(), fs, &payloads_, std::move(copies));
    SequencedReplicator::Options options;
    options.store = TheStore();
    options.self = name;
    log_ = std::make_unique<SequencedReplicator>(sequencer_.get(), copies_.get(), &payloads_, OpenLog(fs), options);
  }

  absl::StatusOr<LogTail> Acquire() override {
    REPOTXN_ASSIGN_OR_RETURN(LogTail tail, log_->Acquire());
    REPOTXN_ASSIGN_OR_RETURN(auto record, log_->ReadRecord());
    if (!record) {
      REPOTXN_RETURN_IF_ERROR(log_->Found({ReplicaNamed("a"), ReplicaNamed("b"), ReplicaNamed("c")}, {tail.last, tail.chain}));
      REPOTXN_ASSIGN_OR_RETURN(record, log_->ReadRecord());
    }
    REPOTXN_ASSIGN_OR_RETURN(const LogHead head, log_->Claim(*record));
    while (log_->head().position.lsn < head.position.lsn) REPOTXN_RETURN_IF_ERROR(log_->Pull(3).status());
    return log_->Own();
  }
  absl::Status Release() override { return log_->Release(); }
  absl::Status StagePayload(const TransactionId& id, absl::Span<const PayloadFile> files) override {
    return log_->StagePayload(id, files);
  }
  void DiscardPayload(const TransactionId& id) override { log_->DiscardPayload(id); }
  absl::Status ReserveSpace(int64_t bytes) override { return log_->ReserveSpace(bytes); }
  absl::Status PrepareSpace() override { return log_->PrepareSpace(); }
  bool HasSpareSpace() const override { return log_->HasSpareSpace(); }
  std::unique_ptr<PendingAppend> Append(std::vector<SealedEntry> group) override { return log_->Append(std::move(group)); }
  absl::StatusOr<Resolution> Resolve(const TransactionId& id) override { return log_->Resolve(id); }
  absl::StatusOr<std::unique_ptr<EntryCursor>> Follow(Lsn from) override { return log_->Follow(from); }
  absl::Status Applied(Lsn lsn) override { return log_->Applied(lsn); }
  absl::Status ReadBarrier() override { return log_->ReadBarrier(); }
  int64_t torn_bytes() const override { return log_->torn_bytes(); }
  int64_t BytesAbove(Lsn lsn) const override { return log_->BytesAbove(lsn); }
  bool HasSegmentsBelow(Lsn lsn) const override { return log_->HasSegmentsBelow(lsn); }

  SequencedReplicator& log() { return *log_; }

 private:
  const std::unique_ptr<Sequencer> sequencer_;
  const std::unique_ptr<PeerLink> link_;
  PayloadStore payloads_;
  std::unique_ptr<PayloadCopies> copies_;
  std::unique_ptr<SequencedReplicator> log_;
};

class SequencedWorld : public ReplicatorWorld {
 public:
  std::unique_ptr<Replicator> Open() override {
    return std::make_unique<OwnedLog>(&engine_, &network_, memory_.get(), ReplicaNamed("a"));
  }
  void Crash() override {
    auto clone = memory_->CrashClone({CrashSurvival::kNothing});
    old_.push_back(std::exchange(memory_, std::move(clone)));
  }
  void FailNextGroup() override {
    // As often as it is sent.
    for (int i = 0; i < SequencedReplicator::Options().attempts_max; ++i) {
      engine_.MeetNext("a", ProposalFault::kAnswerLost);
    }
  }
  void Heal() override {}

 private:
  MemoryEngine engine_{MemoryEngine::Waiting::kNever};
  MemoryNetwork network_;
  std::unique_ptr<MemoryFileSystem> memory_ = std::make_unique<MemoryFileSystem>();
  std::vector<std::unique_ptr<MemoryFileSystem>> old_;
};

// C1, C2.
TEST_P(ReplicatorConformance, CommittedEntriesSurviveACrashUnderTheirOwnLsns) {
  ASSERT_EQ(Append(2), AppendOutcome::kCommitted);
  ASSERT_EQ(Append(0), AppendOutcome::kCommitted);
  ASSERT_EQ(Append(1), AppendOutcome::kCommitted);
  const LogTail before = tail_;

  world_->Crash();
  Reopen();

  EXPECT_EQ(Numbers(), Range(1, 3));
  EXPECT_EQ(tail_.last, before.last);
  EXPECT_EQ(tail_.chain, before.chain);
  EXPECT_GT(tail_.epoch, before.epoch);
}

// C3.
TEST_P(ReplicatorConformance, UnknownIsResolvedAfterRecoveryAndNeverRetried) {
  ASSERT_EQ(Append(1), AppendOutcome::kCommitted);
  world_->FailNextGroup();

  EXPECT_EQ(Append(1), AppendOutcome::kUnknown);
  ASSERT_OK_AND_ASSIGN(const Resolution now, replicator_->Resolve(IdOf<TransactionId>(2)));
  EXPECT_EQ(now.state, ProposalState::kUnknown);
  world_->Heal();
  EXPECT_EQ(Append(1), AppendOutcome::kNotCommitted);
  EXPECT_THAT(replicator_->ReserveSpace(100), StatusIs(absl::StatusCode::kUnavailable));

  world_->Crash();
  Reopen();
  ASSERT_OK_AND_ASSIGN(const Resolution first, replicator_->Resolve(IdOf<TransactionId>(1)));
  EXPECT_EQ(first.state, ProposalState::kCommitted);
  EXPECT_EQ(first.lsn, Lsn(1));
  ASSERT_OK_AND_ASSIGN(const Resolution second, replicator_->Resolve(IdOf<TransactionId>(2)));
  EXPECT_EQ(second.state == ProposalState::kCommitted, Numbers() == Range(1, 2));
  EXPECT_NE(second.state, ProposalState::kUnknown);
}

// C4.
TEST_P(ReplicatorConformance, NothingIsAppendedAfterRelease) {
  ASSERT_OK(replicator_->Release());

  EXPECT_EQ(Append(1), AppendOutcome::kNotCommitted);
  EXPECT_THAT(replicator_->ReadBarrier(), StatusIs(absl::StatusCode::kUnavailable));
}

// C6.
TEST_P(ReplicatorConformance, WhatIsNotCommittedIsInvisible) {
  ASSERT_OK_AND_ASSIGN(const auto cursor, replicator_->Follow(Lsn(1)));
  const auto pending = replicator_->Append(SealRun({tail_.last, tail_.chain}, 1, tail_.epoch));
  EXPECT_THAT(cursor->Next(), StatusIs(absl::StatusCode::kOutOfRange));

  absl::Status status;
  ASSERT_EQ(pending->Wait(&status), AppendOutcome::kCommitted);

  ASSERT_OK_AND_ASSIGN(const DecodedEntry entry, cursor->Next());
  EXPECT_EQ(entry.lsn, Lsn(1));
  EXPECT_THAT(cursor->Next(), StatusIs(absl::StatusCode::kOutOfRange));
}

INSTANTIATE_TEST_SUITE_P(Local, ReplicatorConformance, ::testing::Values(ReplicatorWorldFactory([] {
                           return std::unique_ptr<ReplicatorWorld>(new LocalWorld);
                         })));

INSTANTIATE_TEST_SUITE_P(Sequenced, ReplicatorConformance, ::testing::Values(ReplicatorWorldFactory([] {
                           return std::unique_ptr<ReplicatorWorld>(new SequencedWorld);
                         })));

// What is committed waits in memory for room in the node's own log, which has no gap afterwards.
TEST(SequencedReplicatorTest, GoesOnInItsOwnLogOnceAFullDiskHasRoomAgain) {
  MemoryEngine engine(MemoryEngine::Waiting::kNever);
  MemoryNetwork network;
  MemoryFileSystem memory;
  FaultFileSystem disk(&memory);
  OwnedLog log(&engine, &network, &disk, ReplicaNamed("a"));
  ASSERT_OK_AND_ASSIGN(const LogTail tail, log.Acquire());
  LogPosition last{tail.last, tail.chain};
  const auto append = [&] {
    auto run = SealRun(last, 3, tail.epoch, /*value_bytes=*/500);
    last = PositionOf(run.back());
    ASSERT_EQ(AppendGroup(&log, std::move(run)), AppendOutcome::kCommitted);
  };
  FaultRule full = FaultAt(FileOperation::kOpenForWrite);
  full.status = absl::ResourceExhaustedError("disk is full");
  full.is_sticky = true;
  disk.AddRule(full);
  absl::Status written;
  for (int i = 0; i < 1000 && written.ok(); ++i) {
    append();
    written = log.log().WriteWaiting();
  }
  ASSERT_THAT(written, StatusIs(absl::StatusCode::kResourceExhausted));
  append();
  ASSERT_THAT(log.log().WriteWaiting(), StatusIs(absl::StatusCode::kResourceExhausted));

  disk.ClearRules();

  ASSERT_OK(log.log().WriteWaiting());
  ASSERT_OK_AND_ASSIGN(const auto entries, ReadAll(&log, Lsn(1)));
  EXPECT_EQ(NumbersOf(entries, Lsn(1)), Range(1, last.lsn.value()));
}

}  // namespace
}  // namespace repotxn::wal
