// Several threads that do one thing again and again, and the time they took.
#ifndef REPOTXN_BENCH_LOAD_H_
#define REPOTXN_BENCH_LOAD_H_

#include <benchmark/benchmark.h>

#include <barrier>
#include <cstdint>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"

namespace repotxn::bench {

// One unit of work of thread `thread`, its `number`-th, from 0. Any error ends the load.
using Work = std::function<absl::Status(int thread, int64_t number)>;

struct LoadResult {
  int64_t done = 0;
  absl::Duration elapsed = {};
  absl::Status status = {};  // the first error
  // Units of the thread that did the fewest, and of the one that did the most.
  int64_t fewest = 0;
  int64_t most = 0;
  // The CPU time of a child that is still running, which getrusage() does not count.
  absl::Duration live_child_cpu = {};
};

// Runs `work` on `threads` threads until `duration` has passed or, when `count_max` is given, so
// many units were begun in all. Starting the threads is not in the time.
LoadResult RunLoad(int threads, absl::Duration duration, const Work& work,
                   int64_t count_max = INT64_MAX);

// Threads that stay from one load to the next. New ones would spend much of a short load on
// touching their stacks and filling their caches. Thread-compatible.
class LoadThreads {
 public:
  explicit LoadThreads(int count);
  ~LoadThreads();
  LoadThreads(const LoadThreads&) = delete;
  LoadThreads& operator=(const LoadThreads&) = delete;

  // As RunLoad().
  LoadResult Run(absl::Duration duration, const Work& work, int64_t count_max = INT64_MAX);

 private:
  std::function<void(int thread)> job_;  // Empty ends the threads.
  std::barrier<> start_;
  std::vector<std::jthread> threads_;
};

// A tenth of a second of `work` that does not count: what the first units open, the measured ones
// find open, on our side as on a peer's.
absl::Status WarmUp(int threads, const Work& work);

// Adds what is done once, after a load: its time belongs to the load.
void AddTo(LoadResult* result, const std::function<absl::Status()>& last);

// Returns the CPU time of this process and of its children that have ended.
absl::Duration CpuTimeSoFar();

// Measures once a round; counters go into the state.
using Measure = std::function<LoadResult(benchmark::State& state)>;

// Registers a benchmark that says itself how much it did and how long that took: one iteration a
// round, items a second. What `measure` refers to must outlive the rounds.
void Register(const std::string& name, Measure measure);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LOAD_H_
