#include "wal/log/group_pacer.h"

#include <algorithm>

namespace repotxn::wal {
namespace {

// A group waits for all clients if they come back within this many append times. Arrivals that do
// not depend on the groups give a ratio of 2, so it must stay below that.
constexpr double kGatherAllRatio = 1.5;
// Otherwise it leaves out the clients that arrive in this many append times. It must be above 1, so
// that a delay dies down when arrivals do not depend on the groups.
constexpr double kOverlapRatio = 1.25;
// With fewer arrivals per append than this, chance looks too much like a backlog.
constexpr double kBusyArrivalsMin = 8;
// The longest delay, and the longest gap between arrivals that is recorded, in append times.
constexpr int kAppendTimesMax = 4;

void AddToAverage(absl::Duration sample, std::optional<absl::Duration>* average) {
  *average = *average ? **average + (sample - **average) / 4 : sample;
}

}  // namespace

bool GroupPacer::NoteQueued() {
  --missing_;
  --probe_.missing;
  return missing_ == 0 || probe_.missing == 0;
}

void GroupPacer::FinishProbe() {
  if (probe_.entries == 0 || probe_.missing > 0) return;
  const absl::Duration gap = (clock_->Monotonic() - probe_.started_at) / probe_.entries;
  AddToAverage(std::min(gap, *append_time_ * kAppendTimesMax), &arrival_gap_);
  probe_ = {};
}

void GroupPacer::NoteDurable(int entries, absl::Duration append_time, int64_t queued) {
  missing_ = 0;
  // A lone committer has nobody to wait for, and its pace says nothing about a busy store.
  if (entries == 0 || (entries == 1 && queued == 0 && probe_.entries == 0)) return;
  const absl::Duration now = clock_->Monotonic();
  // One stalled append must not cause long delays afterwards.
  const bool has_average = append_time_ > absl::ZeroDuration();
  AddToAverage(has_average ? std::min(append_time, *append_time_ * 2) : append_time, &append_time_);
  FinishProbe();
  if (probe_.entries == 0) probe_ = {now, entries, entries};
  if (!arrival_gap_ || *append_time_ <= absl::ZeroDuration()) return;

  const double arrivals_per_append = absl::FDivDuration(*append_time_, *arrival_gap_);
  if (static_cast<double>(queued + entries) < arrivals_per_append * kGatherAllRatio) {
    missing_ = entries;
    deadline_ = now + *append_time_;
  } else if (arrivals_per_append >= kBusyArrivalsMin) {
    missing_ = entries - static_cast<int64_t>(arrivals_per_append * kOverlapRatio);
    deadline_ = now + *append_time_ * kAppendTimesMax;
  }
  missing_ = std::min(missing_, group_entries_max_ - queued);
}

absl::Duration GroupPacer::Delay() const {
  if (is_gathered()) return absl::ZeroDuration();
  return std::max(deadline_ - clock_->Monotonic(), absl::ZeroDuration());
}

}  // namespace repotxn::wal
