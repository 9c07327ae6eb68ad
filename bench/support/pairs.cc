#include "bench/support/pairs.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <optional>
#include <utility>
#include <vector>

#include "bench/support/disk.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

struct MachineTicks {
  double idle = 0, all = 0;
};

MachineTicks ReadMachineTicks() {
  std::ifstream in("/proc/stat");
  std::string label;
  double user = 0, nice = 0, system = 0, idle = 0, io_wait = 0, irq = 0, soft_irq = 0, stolen = 0;
  in >> label >> user >> nice >> system >> idle >> io_wait >> irq >> soft_irq >> stolen;
  return {idle + io_wait, user + nice + system + idle + io_wait + irq + soft_irq + stolen};
}

// What one side has done so far.
class Tally {
 public:
  absl::Status Measure(Contender& contender, const Pairing& pairing) {
    const std::optional<int64_t> flushes_before = DeviceFlushes(pairing.directory);
    const MachineTicks before = ReadMachineTicks();
    cpu_ -= CpuTimeSoFar();
    const LoadResult result = contender.Run(pairing.duration);
    cpu_ += CpuTimeSoFar() + result.live_child_cpu;
    const MachineTicks after = ReadMachineTicks();
    if (const auto flushes = DeviceFlushes(pairing.directory); flushes && flushes_before)
      flushes_ = flushes_.value_or(0) + *flushes - *flushes_before;
    ticks_.idle += after.idle - before.idle;
    ticks_.all += after.all - before.all;
    REPOTXN_RETURN_IF_ERROR(result.status);
    if (result.done == 0) return absl::DeadlineExceededError("nothing was done in a measurement");
    done_ += static_cast<double>(result.done);
    elapsed_ += result.elapsed;
    rates_.push_back(static_cast<double>(result.done) / absl::ToDoubleSeconds(result.elapsed));
    return absl::OkStatus();
  }

  double last_rate() const { return rates_.back(); }
  double overall_rate() const { return done_ / absl::ToDoubleSeconds(elapsed_); }

  void Report(const std::string& prefix, benchmark::State& state) const {
    state.counters[prefix + "value"] = Median(rates_);
    state.counters[prefix + "cpu_us"] = absl::ToDoubleMicroseconds(cpu_) / done_;
    state.counters[prefix + "idle"] = ticks_.idle / std::max(ticks_.all, 1.0);
    if (flushes_) state.counters[prefix + "flushes"] = static_cast<double>(*flushes_) / done_;
  }

 private:
  std::vector<double> rates_;
  double done_ = 0;
  absl::Duration elapsed_, cpu_;
  MachineTicks ticks_;
  std::optional<int64_t> flushes_;
};

// How many of the lowest and of the highest of `count` values lie outside the interval. Each value
// is below the true median with a chance of one half, whatever the distribution is.
std::optional<size_t> ValuesOutsideInterval(size_t count) {
  constexpr double kRiskAtEachEnd = 0.025;
  std::optional<size_t> outside;
  double chance = std::pow(0.5, static_cast<double>(count)), risk = chance;
  for (size_t k = 0; risk <= kRiskAtEachEnd; ++k) {
    outside = k;
    chance *= static_cast<double>(count - k) / static_cast<double>(k + 1);
    risk += chance;
  }
  return outside;
}

absl::Status RunPairs(const Pairing& pairing, benchmark::State& state) {
  std::array<std::unique_ptr<Contender>, 2> sides;
  REPOTXN_ASSIGN_OR_RETURN(sides[0], pairing.ours(pairing.directory + "/ours"));
  REPOTXN_ASSIGN_OR_RETURN(sides[1], pairing.peer(pairing.directory + "/peer"));
  REPOTXN_RETURN_IF_ERROR(SyncFileSystem(pairing.directory));
  for (const auto& side : sides) REPOTXN_RETURN_IF_ERROR(side->Run(absl::Milliseconds(100)).status);

  std::array<Tally, 2> tallies;
  std::vector<double> ratios;
  for (size_t pair = 0; pair < static_cast<size_t>(pairing.pairs); ++pair) {
    for (const size_t side : {pair % 2, 1 - pair % 2})
      REPOTXN_RETURN_IF_ERROR(tallies[side].Measure(*sides[side], pairing));
    ratios.push_back(tallies[0].last_rate() / tallies[1].last_rate());
  }
  tallies[0].Report("", state);
  tallies[1].Report("peer_", state);
  state.counters["runs"] = pairing.pairs;
  state.counters["ratio"] = Median(ratios);
  state.counters["overall_ratio"] = tallies[0].overall_rate() / tallies[1].overall_rate();
  if (const std::optional<size_t> outside = ValuesOutsideInterval(ratios.size())) {
    std::ranges::sort(ratios);
    state.counters["ratio_low"] = ratios[*outside];
    state.counters["ratio_high"] = ratios[ratios.size() - 1 - *outside];
  }
  // If both have counters of one name, ours remain.
  REPOTXN_RETURN_IF_ERROR(sides[1]->Finish(state));
  return sides[0]->Finish(state);
}

}  // namespace

int PairsToRun(const Options& options, bool is_detail) {
  // Fewer pairs have no confidence interval, and more narrow it to a few percent.
  constexpr int kFewPairs = 6;
  constexpr int kManyPairs = 30;
  if (options.has_rounds) return options.rounds;
  return options.quick || is_detail ? kFewPairs : kManyPairs;
}

void RegisterPairs(const std::string& name, Pairing pairing) {
  Register(name, [pairing = std::move(pairing)](benchmark::State& state) {
    LoadResult result{.done = pairing.pairs};
    std::filesystem::create_directories(pairing.directory);
    AddTo(&result, [&] { return RunPairs(pairing, state); });
    std::filesystem::remove_all(pairing.directory);
    return result;
  });
}

}  // namespace repotxn::bench
