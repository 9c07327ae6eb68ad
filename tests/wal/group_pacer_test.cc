#include "wal/log/group_pacer.h"

#include <cstdint>

#include "absl/time/time.h"
#include "gtest/gtest.h"
#include "tests/support/scripted_clock.h"

namespace repotxn::wal {
namespace {

// Each load repeats groups of `entries` with `queued` entries behind them. An append takes 1 ms.
struct PacedLoad {
  const char* name;
  int entries;
  int64_t queued;
  int gap_us;   // between arrivals
  int awaited;  // arrivals that the next group waits for
};

void RepeatGroups(const PacedLoad& load, testing::ScriptedClock* clock, GroupPacer* pacer) {
  for (int group = 0; group < 30; ++group) {
    pacer->NoteDurable(load.entries, absl::Milliseconds(1), load.queued);
    for (int i = 0; i < load.entries; ++i) {
      clock->Advance(absl::Microseconds(load.gap_us));
      if (pacer->NoteQueued()) pacer->FinishProbe();
    }
  }
}

TEST(GroupPacerTest, WaitsOnlyForArrivalsThatPay) {
  const PacedLoad loads[] = {
      {"a single committer", 1, 0, 20, 0},
      {"a slow single committer", 1, 0, 5'000, 0},
      {"two halves merge when the log is the bottleneck", 32, 32, 10, 32},
      {"some are left to overlap with the append", 100, 20, 50, 75},
      {"a full group does not wait", 300, 500, 1, 12},
      {"arrivals that do not depend on the groups", 20, 20, 50, 0},
      {"a few slow clients", 10, 0, 400, 0},
  };
  for (const PacedLoad& load : loads) {
    testing::ScriptedClock clock;
    GroupPacer pacer(&clock, 512);
    RepeatGroups(load, &clock, &pacer);

    pacer.NoteDurable(load.entries, absl::Milliseconds(1), load.queued);

    int awaited = 0;
    for (; pacer.Delay() > absl::ZeroDuration(); ++awaited) pacer.NoteQueued();
    EXPECT_EQ(awaited, load.awaited) << load.name;
  }
}

TEST(GroupPacerTest, DelayStaysShortAfterAStalledAppend) {
  testing::ScriptedClock clock;
  GroupPacer pacer(&clock, 512);
  RepeatGroups({"", 32, 32, 10, 0}, &clock, &pacer);

  pacer.NoteDurable(32, absl::Seconds(5), 32);

  EXPECT_GT(pacer.Delay(), absl::ZeroDuration());
  clock.Advance(absl::Milliseconds(2));
  EXPECT_EQ(pacer.Delay(), absl::ZeroDuration());
}

}  // namespace
}  // namespace repotxn::wal
