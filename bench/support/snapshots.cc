#include "bench/support/snapshots.h"

#include <benchmark/benchmark.h>

#include "absl/strings/str_cat.h"
#include "txn/write_snapshot.h"

namespace repotxn::bench {
namespace {

absl::Status MakeWriteSnapshot(BenchStore& store, int repository) {
  auto transaction = store->Begin({});
  if (!transaction.ok()) return transaction.status();
  return (*transaction)->OpenWriteSnapshot({store.id(repository)}, {}).status();
}

void WriteSnapshots(benchmark::State& state, BenchStore& store, int repository) {
  for (auto _ : state) {
    const absl::Status status = MakeWriteSnapshot(store, repository);
    if (!status.ok()) return state.SkipWithError(status.ToString().c_str());
  }
}

void ReadSnapshots(benchmark::State& state, BenchStore& store, int repository) {
  static int64_t changes = 0;
  const auto path = *txn::RepositoryPath::Parse(absl::StrCat("bench/r", repository));
  for (auto _ : state) {
    state.PauseTiming();
    const absl::Status changed =
        store.SetRef(repository, "refs/heads/moved", store.Commit(++changes));
    state.ResumeTiming();
    const absl::Status status = changed.ok() ? store->ReadSnapshot(path).status() : changed;
    if (!status.ok()) return state.SkipWithError(status.ToString().c_str());
  }
}

}  // namespace

void RegisterSnapshots(const std::string& name, BenchStore* store, int repository) {
  const auto add = [&](const std::string& kind, auto measure) {
    benchmark::RegisterBenchmark(
        (kind + "/" + name).c_str(),
        [=](benchmark::State& state) { measure(state, *store, repository); })
        ->Unit(benchmark::kMicrosecond)
        ->UseRealTime();
  };
  add("WriteSnapshot", WriteSnapshots);
  add("ReadSnapshot", ReadSnapshots);
}

}  // namespace repotxn::bench
