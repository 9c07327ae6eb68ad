// What does the ref history cost? Single-ref commits a second with it, beside the same without it.
//
// The speed of a virtual machine drifts by more than this cost, so the two stores take turns in
// short slices. Each slice ends with a checkpoint, which writes the history's rows. The
// asynchronous loads are limited by the processor rather than the disk, and show the cost most
// clearly.
#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/async_load.h"
#include "bench/support/bench_store.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"
#include "txn/ref_history.h"

namespace repotxn::bench {
namespace {

struct HistoryLoad {
  const char* name;
  const char* text;
  int committers;
  int repositories;
  bool is_async;
};
constexpr HistoryLoad kHistoryLoads[] = {
    {"Threads", "16 committers in one repository", 16, 1, false},
    {"Async", "256 in flight in one repository", 256, 1, true},
    {"AsyncSpread", "256 in flight in 64 repositories", 256, 64, true},
};

class RefHistoryBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    std::vector<Question> questions;
    for (const HistoryLoad& load : kHistoryLoads) {
      REPOTXN_RETURN_IF_ERROR(Add(load));
      questions.push_back({absl::StrCat("commits with ref history, ", load.text), "/s", load.name,
                           "the same without", load.name, "on", "off"});
      questions.push_back({.text = "  as a share of the same round without",
                           .unit = "%",
                           .benchmark = load.name,
                           .measure = "share"});
    }
    return questions;
  }

 private:
  struct Pair {
    std::array<std::shared_ptr<BenchStore>, 2> stores;
    size_t with_history = 0;  // Its index.
  };
  struct Sums {
    LoadResult on, off;
  };

  absl::Status Add(const HistoryLoad& load) {
    // Of two equal stores the first is about a tenth slower, so each takes both places.
    REPOTXN_ASSIGN_OR_RETURN(const Pair first, MakePair(load, 0));
    REPOTXN_ASSIGN_OR_RETURN(const Pair second, MakePair(load, 1));
    Register(load.name, [this, first, second, load](benchmark::State& state) {
      Sums sums;
      sums.on.status = Alternate(first, load, &sums);
      if (sums.on.status.ok()) sums.on.status = Alternate(second, load, &sums);
      state.counters["on"] = Rate(sums.on);
      state.counters["off"] = Rate(sums.off);
      state.counters["share"] = 100 * Rate(sums.on) / Rate(sums.off);
      return sums.on;
    });
    return absl::OkStatus();
  }

  absl::StatusOr<Pair> MakePair(const HistoryLoad& load, size_t with_history) {
    Pair pair{{}, with_history};
    for (size_t i = 0; i < pair.stores.size(); ++i) {
      txn::StoreOptions options;
      if (i != with_history) options.ref_history_retention = absl::ZeroDuration();
      const std::string directory = Directory(absl::StrCat(load.name, with_history, i));
      REPOTXN_ASSIGN_OR_RETURN(pair.stores[i],
                               BenchStore::Make(&history_, directory, load.repositories, options));
      REPOTXN_RETURN_IF_ERROR(pair.stores[i]->Close());
    }
    return pair;
  }

  absl::Status Alternate(const Pair& pair, const HistoryLoad& load, Sums* sums) {
    constexpr size_t kWarmUpSlices = 2;
    constexpr size_t kSlices = 12;
    for (const auto& store : pair.stores) REPOTXN_RETURN_IF_ERROR(store->Open());
    for (size_t slice = 0; slice < kWarmUpSlices + kSlices; ++slice) {
      const size_t i = (slice + 1) / 2 % 2;  // 0, 1, 1, 0: a steady drift cancels.
      const LoadResult result = Commit(*pair.stores[i], load, Length(0.2, 0.02));
      REPOTXN_RETURN_IF_ERROR(result.status);
      if (slice < kWarmUpSlices) continue;
      LoadResult& sum = i == pair.with_history ? sums->on : sums->off;
      sum.done += result.done;
      sum.elapsed += result.elapsed;
    }
    REPOTXN_RETURN_IF_ERROR(CheckRecorded(*pair.stores[pair.with_history]));
    for (const auto& store : pair.stores) REPOTXN_RETURN_IF_ERROR(store->Close());
    return absl::OkStatus();
  }

  static double Rate(const LoadResult& sum) {
    return static_cast<double>(sum.done) / absl::ToDoubleSeconds(sum.elapsed);
  }

  static LoadResult Commit(BenchStore& store, const HistoryLoad& load, absl::Duration duration) {
    const auto name = [](int committer) { return absl::StrCat("refs/heads/c", committer); };
    const auto start = [&](int lane, int64_t number, Done done) {
      UpdateRefAsync(store.store(), store.id(lane),
                     {.name = refs::RefName::Literal(name(lane)),
                      .value = refs::RefValue::Object(store.Commit(number))},
                     std::move(done));
    };
    const auto commit = [&](int thread, int64_t number) {
      return store.SetRef(thread, name(thread), store.Commit(number));
    };
    LoadResult result = load.is_async ? RunAsyncLoad(load.committers, duration, start)
                                      : RunLoad(load.committers, duration, commit);
    AddTo(&result, [&] { return store->Checkpoint(); });
    return result;
  }

  static absl::Status CheckRecorded(BenchStore& store) {
    REPOTXN_ASSIGN_OR_RETURN(const txn::RefLogPage page,
                             store->ref_history()->Log(store.id(0), {.limit = 1}));
    return page.next ? absl::OkStatus() : absl::InternalError("the commits were not recorded");
  }

  History history_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::RefHistoryBench>(argc, argv);
}
