// Compares two loads in many short pairs of measurements.
//
// A machine's speed drifts by a third within a minute, but little within one pair. The result is
// therefore the median of the pairs' ratios, and not a ratio of two medians. The sides take turns
// at going first.
//
// Single-threaded.
#ifndef REPOTXN_BENCH_SUPPORT_PAIRS_H_
#define REPOTXN_BENCH_SUPPORT_PAIRS_H_

#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "bench/support/load.h"
#include "bench/support/rounds.h"

namespace repotxn::bench {

// One side. It stays open through all pairs, as it would in a server.
class Contender {
 public:
  virtual ~Contender() = default;

  // Must leave no work behind that would slow the other side.
  virtual LoadResult Run(absl::Duration duration) = 0;
  // Checks what was written, and may add counters.
  virtual absl::Status Finish(benchmark::State& /*state*/) { return absl::OkStatus(); }
};

// Makes a side in a directory that does not exist yet, and is removed afterwards.
using MakeContender =
    std::function<absl::StatusOr<std::unique_ptr<Contender>>(const std::string& directory)>;

struct Pairing {
  MakeContender ours, peer;  // They are made in this order.
  std::string directory;
  int pairs = 1;
  absl::Duration duration;  // Of one side in one pair.
};

// What --rounds says, or else few pairs for a quick run or a detail, and many for a main result.
int PairsToRun(const Options& options, bool is_detail);

// Registers a benchmark for a Question with the measure kPairs. Its counters are:
//
//   value, peer_value       the median rates
//   ratio, runs             the median of the pairs' ratios, and their number
//   ratio_low, ratio_high   its 95% confidence interval, if there are six pairs or more
//   overall_ratio           of the rates over all pairs, which rare stalls lower too
//   cpu_us, peer_cpu_us     CPU time for one unit, children included
//   idle, peer_idle         the share of the machine's processor time that nothing used
//   flushes, peer_flushes   cache flushes of the block device for one unit, if Linux counts them
void RegisterPairs(const std::string& name, Pairing pairing);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_SUPPORT_PAIRS_H_
