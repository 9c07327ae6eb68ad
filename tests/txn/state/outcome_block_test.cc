#include "txn/format/outcome_block.h"

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/memory_metadata_store.h"
#include "tests/txn/world.h"
#include "txn/commit/outcome_expiry.h"
#include "txn/format/transaction_id.h"
#include "txn/state/recent_outcomes.h"

namespace repotxn::testing {
namespace {

class OutcomeBlockTest : public ::testing::Test {
 protected:
  static constexpr absl::Duration kRetention = absl::Minutes(1);
  static constexpr absl::Duration kSlot = absl::Milliseconds(32);

  void SetUp() override {
    const int64_t slots = absl::ToUnixMillis(clock_.Now()) / 32;
    clock_.Advance(absl::UnixEpoch() + (slots + 1) * kSlot - clock_.Now());
    Open();
  }
  // Forgets all that is in memory, as a restart does.
  void Open() {
    rows_ = std::make_unique<txn::RowSpace>(metadata_.get());
    rows_->outcomes()->set_may_write_blocks([this] { return is_compact_; });
    expiry_ = std::make_unique<txn::OutcomeExpiry>(kRetention, &clock_, metadata_.get(),
                                                   rows_.get(), &empty_, &live_);
  }
  TransactionId Draw(absl::Duration age = {}) {
    return txn::DrawTransactionId(random_, clock_.Now() - age);
  }
  void Commit(size_t count = 1, absl::Duration id_age = {}, const std::string& request = "") {
    for (size_t n = 0; n < count; ++n) {
      log_.push_back({clock_.Now(), Draw(id_age), request});
      Publish(log_.size());
    }
  }
  void Publish(uint64_t lsn) {
    rows_->outcomes()->Add(txn::OutcomeRow(log_[lsn - 1]), wal::Lsn(lsn));
  }
  void Write(uint64_t lsn) { ASSERT_OK(rows_->Materialize(wal::Lsn(lsn), wal::Lsn(lsn), nullptr)); }
  void Write() { Write(log_.size()); }
  void ExpireAfter(absl::Duration time) {
    clock_.Advance(time);
    ASSERT_OK(expiry_->Expire(wal::Lsn(log_.size())));
  }
  std::optional<uint64_t> LsnOf(const TransactionId& id) {
    const auto row = rows_->Get(txn::TransactionKey(id), wal::Lsn::Max()).value();
    return row ? std::optional(row->version.value()) : std::nullopt;
  }
  void ExpectAllKnown() {
    for (size_t i = log_.size(); i > 0; --i) ASSERT_EQ(LsnOf(log_[i - 1].transaction_id), i);
  }
  int Rows(absl::string_view prefix) {
    int rows = 0;
    EXPECT_OK(metadata_->Scan(prefix, storage::PrefixEnd(prefix),
                              [&](auto, auto) { return ++rows > 0; }));
    return rows;
  }

  ScriptedClock clock_;
  SeededRandom random_{1};
  MemoryMetadata memory_;
  std::unique_ptr<storage::MetadataStore> metadata_ = memory_.Open();
  txn::EmptyCommits empty_;
  txn::LiveTransactions live_;
  std::unique_ptr<txn::RowSpace> rows_;
  std::unique_ptr<txn::OutcomeExpiry> expiry_;
  std::vector<txn::OutcomeRow> log_;
  bool is_compact_ = true;
};

TEST_F(OutcomeBlockTest, AFullBlockTakesFifteenBytesForEachOutcome) {
  Commit(txn::kBlockOutcomesMax);
  Write();
  EXPECT_EQ(Rows("u/"), 1);
  EXPECT_EQ(Rows("t/"), 0);
  EXPECT_EQ(Rows("o/"), 1);
  ASSERT_OK(metadata_->Scan("u/", "u0", [](auto, absl::string_view value) {
    EXPECT_EQ(value.size(), 8 + 15 * txn::kBlockOutcomesMax);
    return true;
  }));
  Commit(txn::kBlockOutcomesMax + 1);
  Write();
  EXPECT_EQ(Rows("u/"), 3);
  ExpectAllKnown();
  for (int n = 0; n < 100; ++n) EXPECT_EQ(LsnOf(Draw()), std::nullopt);
}

TEST_F(OutcomeBlockTest, ABlockEndsWithItsSlot) {
  // Ten slots pass a change of the bytes that the records leave out.
  for (int slot = 1; slot <= 10; ++slot) {
    Commit();
    clock_.Advance(kSlot - absl::Milliseconds(1));
    Commit();
    clock_.Advance(absl::Milliseconds(1));
  }
  Write();
  EXPECT_EQ(Rows("u/"), 10);
  ExpectAllKnown();
}

TEST_F(OutcomeBlockTest, ABlockEndsWhereItsLsnsAreTooFarApart) {
  for (const uint64_t distance : {uint64_t{UINT32_MAX}, uint64_t{UINT32_MAX} + 1}) {
    const TransactionId first = txn::LowestIdDrawnAt(clock_.Now()), second = Draw();
    storage::MetadataBatch batch;
    txn::PutOutcomeBlocks({{first, wal::Lsn(1 + distance), {}}, {second, wal::Lsn(1), {}}}, &batch);
    EXPECT_EQ(batch.edits().size(), distance == UINT32_MAX ? 1U : 2U);
    const auto& edit = batch.edits().front();
    EXPECT_EQ(txn::OutcomeBlock::Parse(edit.key, edit.value)->Find(first), wal::Lsn(1 + distance));
  }
}

TEST_F(OutcomeBlockTest, AnIdThatDoesNotTellTheTimeKeepsItsRow) {
  for (const int age_ms : {-1, 0, 1000, 1001}) Commit(1, absl::Milliseconds(age_ms));
  Commit(1, {}, "request");
  Write();
  EXPECT_EQ(Rows("t/"), 2);
  EXPECT_EQ(Rows("o/"), 3);
  ExpectAllKnown();
  ExpireAfter(kRetention);
  ExpectAllKnown();
  ExpireAfter(absl::Milliseconds(1));
  EXPECT_EQ(Rows("t/") + Rows("o/") + Rows("u/"), 0);
}

TEST_F(OutcomeBlockTest, ABlockIsKeptForItsNewestOutcome) {
  Commit();
  clock_.Advance(absl::Seconds(1));
  Commit(1, absl::Seconds(1));
  Write();
  ASSERT_EQ(Rows("u/"), 1);
  ExpireAfter(kRetention);
  ExpectAllKnown();
  ExpireAfter(absl::Milliseconds(1));
  EXPECT_EQ(Rows("u/"), 0);
  EXPECT_GT(expiry_->forgotten_before(), log_.back().created_at);
}

TEST_F(OutcomeBlockTest, AReplayMayWriteOtherBlocksBesideOldRows) {
  is_compact_ = false;
  Commit(10);
  Write();
  ASSERT_EQ(Rows("u/"), 0);
  is_compact_ = true;
  Commit(300);
  Write();
  // The checkpoint was at LSN 5, and the replay is interrupted once.
  for (const uint64_t step : {7U, 100U}) {
    Open();
    for (uint64_t lsn = 6; lsn <= (step == 7 ? 40 : log_.size()); ++lsn) {
      Publish(lsn);
      if (lsn % step == 0) Write(lsn);
    }
    ExpectAllKnown();
  }
  Write();
  Open();
  ExpectAllKnown();
  ExpireAfter(2 * kRetention);
  EXPECT_EQ(Rows("t/") + Rows("o/") + Rows("u/"), 0);
}

TEST_F(OutcomeBlockTest, FindsWhatIsWrittenAboveAnIdThatFoundNoBlock) {
  Commit();
  Write();
  Open();
  EXPECT_EQ(LsnOf(Draw(-kSlot)), std::nullopt);
  ExpectAllKnown();
  clock_.Advance(absl::Seconds(1));
  Commit();
  Write();
  ExpectAllKnown();
}

TEST_F(OutcomeBlockTest, AnEntryOutranksACommitWithoutChanges) {
  Commit();
  empty_.Add(log_.back().transaction_id);
  ASSERT_OK(empty_.Flush(*metadata_, 1, clock_.Now()));
  Write();
  ExpectAllKnown();
}

TEST_F(OutcomeBlockTest, ExpiresSeveralBatchesAndBlocksBehindTheCursor) {
  Commit(2 * txn::OutcomeExpiry::kBatchOutcomes + 1);
  Write();
  ExpireAfter(2 * kRetention);
  EXPECT_EQ(Rows("u/"), 0);
  // A follower that was away applies old entries.
  log_.push_back({clock_.Now() - absl::Hours(9), Draw(absl::Hours(9)), ""});
  Publish(log_.size());
  Write();
  ASSERT_EQ(Rows("u/"), 1);
  ExpireAfter(absl::Seconds(1));
  EXPECT_EQ(Rows("u/"), 0);
}

TEST_F(OutcomeBlockTest, ADamagedBlockIsAnErrorAndNoAbsence) {
  const TransactionId id = Draw();
  storage::MetadataBatch intact;
  txn::PutOutcomeBlocks({{id, wal::Lsn(1), clock_.Now()}}, &intact);
  const auto& [kind, key, value] = intact.edits().front();
  clock_.Advance(2 * kRetention);
  for (const std::string& damaged :
       {value.substr(0, 8), value + "x", value.substr(0, 8) + std::string(15, 'x')}) {
    storage::MetadataBatch batch;
    batch.Put(key, damaged);
    ASSERT_OK(metadata_->Write(batch, storage::MetadataSync::kUnsynced));
    EXPECT_THAT(rows_->Get(txn::TransactionKey(id), wal::Lsn(1)),
                StatusIs(absl::StatusCode::kDataLoss));
    EXPECT_THAT(expiry_->Expire(wal::Lsn(1)), StatusIs(absl::StatusCode::kDataLoss));
  }
}

}  // namespace
}  // namespace repotxn::testing
