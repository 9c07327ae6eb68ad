#include "bench/support/load.h"

#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <thread>
#include <utility>
#include <vector>

#include "absl/synchronization/blocking_counter.h"
#include "absl/time/clock.h"

namespace repotxn::bench {

LoadThreads::LoadThreads(int count) : start_(count + 1) {
  for (int thread = 0; thread < count; ++thread) {
    threads_.emplace_back([this, thread] {
      while (true) {
        start_.arrive_and_wait();
        // Run() may return, and the next one set its job, just before this one has ended.
        const std::function<void(int)> job = job_;
        if (!job) return;
        job(thread);
      }
    });
  }
}

LoadThreads::~LoadThreads() {
  job_ = nullptr;
  start_.arrive_and_wait();
}

LoadResult RunLoad(int threads, absl::Duration duration, const Work& work, int64_t count_max) {
  return LoadThreads(threads).Run(duration, work, count_max);
}

LoadResult LoadThreads::Run(absl::Duration duration, const Work& work, int64_t count_max) {
  std::atomic<int64_t> begun{0};
  std::atomic<bool> must_stop{false};
  std::vector<int64_t> done(threads_.size());
  std::vector<absl::Status> statuses(threads_.size());
  absl::BlockingCounter running(static_cast<int>(threads_.size()));
  const absl::Time start = absl::Now(), deadline = start + duration;
  job_ = [&](int thread) {
    const auto index = static_cast<size_t>(thread);
    int64_t number = 0;
    while (!must_stop && absl::Now() < deadline && begun.fetch_add(1) < count_max) {
      statuses[index] = work(thread, number++);
      if (!statuses[index].ok()) must_stop = true;
    }
    done[index] = number;
    running.DecrementCount();
  };
  start_.arrive_and_wait();
  running.Wait();
  LoadResult result{.done = 0, .elapsed = absl::Now() - start};
  for (const absl::Status& status : statuses) result.status.Update(status);
  for (const int64_t number : done) result.done += number;
  const auto [fewest, most] = std::minmax_element(done.begin(), done.end());
  result.fewest = *fewest;
  result.most = *most;
  return result;
}

absl::Status WarmUp(int threads, const Work& work) {
  return RunLoad(threads, absl::Milliseconds(100), work).status;
}

void AddTo(LoadResult* result, const std::function<absl::Status()>& last) {
  if (!result->status.ok()) return;
  const absl::Time start = absl::Now();
  result->status = last();
  result->elapsed += absl::Now() - start;
}

absl::Duration CpuTimeSoFar() {
  absl::Duration sum;
  for (const auto who : {RUSAGE_SELF, RUSAGE_CHILDREN}) {
    rusage usage = {};
    getrusage(who, &usage);
    sum += absl::DurationFromTimeval(usage.ru_utime) + absl::DurationFromTimeval(usage.ru_stime);
  }
  return sum;
}

void Register(const std::string& name, Measure measure) {
  const auto run = [measure = std::move(measure)](benchmark::State& state) {
    for (auto _ : state) {
      const LoadResult result = measure(state);
      if (!result.status.ok()) return state.SkipWithError(result.status.ToString().c_str());
      state.SetIterationTime(absl::ToDoubleSeconds(result.elapsed));
      state.SetItemsProcessed(result.done);
    }
  };
  benchmark::RegisterBenchmark(name.c_str(), run)
      ->Iterations(1)
      ->UseManualTime()
      ->Unit(benchmark::kMillisecond);
}

}  // namespace repotxn::bench
