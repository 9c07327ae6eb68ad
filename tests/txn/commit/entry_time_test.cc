// An entry has the time at which it enters the log, however long its commit was delayed.
#include <deque>
#include <functional>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/txn/world.h"
#include "txn/history/time_cut.h"
#include "txn/ref_history.h"

namespace repotxn::testing {
namespace {

// The parameter says whether the manifest is so large that it travels as a payload file.
class EntryTimeTest : public ::testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    ASSERT_OK(world_.Open());
    id_ = world_.Create("r");
    ASSERT_OK(world_.Set(id_, Branch("main"), World::At(1)).status);
  }

  // Creates `branch`. Each time that the commit makes its payload durable takes the next delay.
  void CommitSlowly(const std::string& branch, std::deque<absl::Duration> delays,
                    const std::function<void()>& rival) {
    const auto slow = world_.Begin();
    ASSERT_OK(slow->UpdateRef(id_, {.name = Branch(branch), .value = World::At(2)}));
    ASSERT_OK(GetParam() ? slow->PutKey(txn::KeySpace::OfStore(), branch, std::string(300'000, 'x'))
                         : slow->PutFile(id_, branch, {std::string(70'000, 'x')}));
    rival();
    std::string delayed;
    world_.fs().SetMutationHook([&](int64_t, absl::string_view, const storage::StorePath& path) {
      // Each round adds one file with the next number.
      if (delays.empty() || !absl::StartsWith(path.text(), "payload/") || path.Name().size() > 8 ||
          path.text() <= delayed)
        return;
      delayed = path.text();
      world_.clock().Advance(delays.front());
      delays.pop_front();
    });
    EXPECT_OK(slow->Commit().status);
    world_.fs().SetMutationHook(nullptr);
    EXPECT_FALSE(delayed.empty());
  }
  // How far the time of an overtaken commit is behind the clock when it ends.
  absl::Duration ErrorAfter(const std::string& branch, const std::deque<absl::Duration>& delays) {
    CommitSlowly(branch, delays, [&] {
      // The hook cannot commit, so the rival gets the time of the end of the delay beforehand.
      const absl::Time begun = world_.clock().Now();
      world_.clock().SetWallClock(begun + delays.front());
      EXPECT_OK(world_.Set(id_, Branch(branch + "-rival"), World::At(3)).status);
      world_.clock().SetWallClock(begun);
    });
    return world_.clock().Now() - NewestTime();
  }
  absl::Time NewestTime() {
    return world_.store().ref_history()->Log(id_, {}).value().entries.at(0).time;
  }

  World world_;
  RepositoryId id_;
};

TEST_P(EntryTimeTest, IsRenewedOnlyAboveTheLimit) {
  const absl::Duration limit = GetParam() ? txn::kEntryOvertakenMax : txn::kEntryTimeErrorMax;
  EXPECT_EQ(ErrorAfter("a", {limit}), limit);
  EXPECT_EQ(ErrorAfter("b", {limit + absl::Milliseconds(1)}), absl::Seconds(0));
}

TEST_P(EntryTimeTest, AllowsForItsOwnTransferAndNeverStaysInTheFuture) {
  const absl::Duration slow = absl::Seconds(24);
  const absl::Time begun = world_.clock().Now();
  EXPECT_EQ(ErrorAfter("steady", {slow, slow, slow}), absl::Seconds(0));
  EXPECT_EQ(world_.clock().Now() - begun, (GetParam() ? 2 : 1) * slow);
  EXPECT_EQ(ErrorAfter("faster", {slow}), absl::Seconds(0));
}

TEST_P(EntryTimeTest, ALargeManifestIsWrittenAgainOnlyIfItWasOvertaken) {
  CommitSlowly("alone", {absl::Seconds(24)}, [] {});
  EXPECT_EQ(world_.clock().Now() - NewestTime(), absl::Seconds(GetParam() ? 24 : 0));
}

TEST_P(EntryTimeTest, ATimeDuringTheDelayIsRestoredAlsoFromTheLog) {
  const absl::Time begun = world_.clock().Now();
  CommitSlowly("slow", {absl::Seconds(24)}, [&] {
    // The hook cannot commit, so the deletion gets its time within the delay beforehand.
    world_.clock().SetWallClock(begun + absl::Seconds(16));
    EXPECT_OK(world_.Set(id_, Branch("main"), refs::RefValue::Absent()).status);
    world_.clock().SetWallClock(begun);
  });
  world_.CrashAndKeep({});
  ASSERT_OK(world_.Open());
  EXPECT_EQ(NewestTime(), begun + absl::Seconds(24));
  const auto restore = [&](txn::Transaction& txn) {
    const txn::RefRestoreOptions options{.at = begun + absl::Seconds(15)};
    return world_.store().ref_history()->StageRestore(txn, id_, options).status();
  };
  ASSERT_OK(world_.store().Run({}, restore).status);
  EXPECT_EQ(world_.Read(id_, Branch("main")), World::At(1));
  EXPECT_TRUE(world_.Read(id_, Branch("slow")).is_absent());
}

INSTANTIATE_TEST_SUITE_P(Manifests, EntryTimeTest, ::testing::Bool());

}  // namespace
}  // namespace repotxn::testing
