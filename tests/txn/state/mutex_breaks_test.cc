// What others see and do while a repository works through many refs in pieces.
#include "storage/base/mutex_breaks.h"

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "objects/write/repository_skeleton.h"
#include "tests/txn/world.h"
#include "txn/apply/materializer.h"

namespace repotxn::testing {
namespace {

class MutexBreaksTest : public ::testing::Test, private storage::SchedulingHook {
 protected:
  static constexpr int kPiece = storage::MutexBreaks::kStepsPerPiece;

  void SetUp() override {
    ASSERT_OK(storage::MakeDirectories(fs_, txn::layout::Staging()));
    ASSERT_OK(storage::MakeDirectories(fs_, state_->directory().Parent()));
    ASSERT_OK(
        objects::WriteSkeleton(fs_, state_->directory(), ObjectFormat::kSha1, "refs/heads/main"));
    storage::SetSchedulingHook(this);
  }
  void TearDown() override { storage::SetSchedulingHook(nullptr); }

  // The entry at LSN `n` sets `count` refs to commit `n`.
  void Publish(uint8_t n, int count) {
    txn::RepositoryEffects effects;
    const txn::RefState state{World::At(n), /*is_packed=*/true};
    for (int i = 0; i < count; ++i) effects.refs.emplace_back(absl::StrCat("refs/x/", i), state);
    state_->Publish(effects, wal::Lsn(n));
  }
  void Materialize(uint8_t target, uint8_t oldest) {
    oldest_ = oldest;
    const storage::MutexLock latch(state_->latch());
    ASSERT_OK(materializer_.MaterializeRepository(state_.get(), wal::Lsn(target)));
  }
  void ExpectSnapshot(uint8_t n, int count) {
    ASSERT_OK_AND_ASSIGN(const auto listed, state_->ListRefs("refs/", wal::Lsn(n)));
    EXPECT_EQ(std::ssize(listed), count);
    const refs::RefValue expected = World::At(n);
    for (const auto& ref : listed) ASSERT_TRUE(ref.value.SameAs(expected)) << ref.name.text();
  }
  int TakeBreaks() { return std::exchange(breaks_, 0); }

  MemoryFileSystem fs_;
  txn::StorePacks packs_{&fs_};
  txn::RepositoryTable table_{&fs_, &packs_};
  std::shared_ptr<txn::RepositoryState> state_ =
      table_.Get(*RepositoryId::FromHex(std::string(32, 'a')),
                 txn::RepositoryRow{"r", 7, ObjectFormat::kSha1, 0});
  std::function<void()> in_break_ = [] {};

 private:
  void OnSchedulingPoint() override {}
  bool Wait(storage::Mutex* mutex,
            storage::MutexRank rank) override ABSL_NO_THREAD_SAFETY_ANALYSIS {
    if (rank != storage::MutexRank::kOverlay) return false;
    ++breaks_;
    mutex->Unlock();
    in_break_();
    mutex->Lock();
    return true;
  }

  int breaks_ = 0;
  // A registry without readers takes the committed LSN for the oldest snapshot.
  std::atomic<uint64_t> oldest_{0};
  txn::SnapshotRegistry registry_{&oldest_};
  txn::Materializer materializer_{&fs_, &table_, nullptr, &registry_};
};

TEST_F(MutexBreaksTest, OnlyMoreThanOnePieceIsInterrupted) {
  Publish(1, kPiece);
  Materialize(1, 1);
  EXPECT_EQ(TakeBreaks(), 0);

  Publish(2, kPiece + 1);
  Materialize(2, 2);
  EXPECT_EQ(TakeBreaks(), 2);  // The batch has one as it begins and one as it ends.
  EXPECT_EQ(state_->overlay_bytes(), 0);
}

TEST_F(MutexBreaksTest, EverySnapshotIsWholeInEveryBreak) {
  Publish(1, kPiece + 5);
  Materialize(1, 1);
  TakeBreaks();
  Publish(2, kPiece + 9);
  in_break_ = [&] {
    ExpectSnapshot(1, kPiece + 5);
    ExpectSnapshot(2, kPiece + 9);
    EXPECT_TRUE(state_->has_dirty());
  };
  Materialize(2, 1);
  EXPECT_EQ(TakeBreaks(), 3);

  in_break_ = [&] { ExpectSnapshot(2, kPiece + 9); };
  state_->Trim(wal::Lsn(2));
  EXPECT_EQ(TakeBreaks(), 1);
  EXPECT_EQ(state_->overlay_bytes(), 0);
}

TEST_F(MutexBreaksTest, WhatIsPublishedInABreakGoesIntoTheNextBatch) {
  uint8_t newest = 1;
  Publish(newest, kPiece + newest);
  in_break_ = [&] {
    ++newest;
    Publish(newest, kPiece + newest);
  };
  Materialize(1, 1);
  ASSERT_EQ(newest, 3);
  EXPECT_EQ(state_->disk_refs()->bulk_size(), size_t{kPiece + 1});
  for (uint8_t n = 1; n <= 3; ++n) ExpectSnapshot(n, kPiece + n);

  in_break_ = [] {};
  Materialize(3, 3);
  EXPECT_EQ(state_->overlay_bytes(), 0);
  ExpectSnapshot(3, kPiece + 3);
}

}  // namespace
}  // namespace repotxn::testing
