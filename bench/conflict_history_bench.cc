// What does it cost to check one written ref against a history of 1 k to 10 M records, and to
// record one while another is forgotten?
//
// "Miss": the ref was not written in the window. "Hit": it was, before my snapshot, so that the
// check must look it up and commits. The floor is one look-up of a 64-bit hash in a flat_hash_map
// of as many entries. Every iteration takes another ref, so that the caches hold no answer. What is
// looked at is made once, at the first look, and shared by the rounds.
#include <benchmark/benchmark.h>

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "bench/support/program.h"
#include "locks/conflict_history.h"
#include "locks/footprint.h"

namespace repotxn::bench {
namespace {

using locks::ConflictHistory;
using locks::Footprint;
using locks::Lock;
using locks::LockKey;

constexpr uint64_t kFloor = 10;
constexpr size_t kProbes = 4096;

RepositoryId Repository() {
  std::array<uint8_t, RepositoryId::kBytes> bytes{};
  bytes[0] = 1;
  return RepositoryId(bytes);
}

Footprint WriteOf(uint64_t number) {
  return Footprint(
      {Lock::Exclusive(LockKey::Ref(Repository(), absl::StrCat("refs/heads/feature/", number)))});
}

std::unique_ptr<ConflictHistory> HistoryOf(uint64_t records) {
  auto history = std::make_unique<ConflictHistory>(wal::Lsn(kFloor));
  for (uint64_t i = 1; i <= records; ++i) {
    history->Record(WriteOf(i), wal::Lsn(kFloor + i), TransactionId());
  }
  return history;
}

// The one of so many records that `make` makes, made when it is first asked for.
template <typename T, typename Make>
T& Shared(uint64_t records, Make make) {
  static auto* made = new std::map<uint64_t, std::unique_ptr<T>>();
  std::unique_ptr<T>& one = (*made)[records];
  if (one == nullptr) one = make();
  return *one;
}

// Number of the i-th probe: all over the history.
uint64_t Spread(uint64_t i, uint64_t records) { return 1 + i * 2654435761u % records; }

// Footprints of refs in the history, or of none in it.
std::vector<Footprint> Probes(uint64_t records, bool hit) {
  std::vector<Footprint> probes;
  for (uint64_t i = 0; i < kProbes; ++i) {
    probes.push_back(WriteOf(Spread(i, records) + (hit ? 0 : records)));
  }
  return probes;
}

void Check(benchmark::State& state, bool hit) {
  const auto records = static_cast<uint64_t>(state.range(0));
  const ConflictHistory& history =
      Shared<ConflictHistory>(records, [&] { return HistoryOf(records); });
  const std::vector<Footprint> probes = Probes(records, hit);
  // One record is newer than the snapshot, so that the check cannot end early.
  const wal::Lsn snapshot_lsn(kFloor + records - 1);
  size_t i = 0;
  for (auto _ : state) {
    benchmark::DoNotOptimize(history.Check(probes[i++ % kProbes], snapshot_lsn));
  }
  state.counters["bytes_a_record"] =
      static_cast<double>(history.bytes()) / static_cast<double>(records);
}
void CheckMiss(benchmark::State& state) { Check(state, false); }
void CheckHit(benchmark::State& state) { Check(state, true); }

void FlatHashFloor(benchmark::State& state) {
  using Floor = absl::flat_hash_map<uint64_t, uint64_t>;
  constexpr uint64_t kScatter = 0x9E3779B97F4A7C15u;
  const auto records = static_cast<uint64_t>(state.range(0));
  const Floor& floor = Shared<Floor>(records, [&] {
    auto made = std::make_unique<Floor>();
    for (uint64_t i = 1; i <= records; ++i) (*made)[i * kScatter] = i;
    return made;
  });
  std::vector<uint64_t> keys;
  for (uint64_t i = 0; i < kProbes; ++i) keys.push_back(Spread(i, records) * kScatter);
  size_t i = 0;
  for (auto _ : state) benchmark::DoNotOptimize(floor.find(keys[i++ % kProbes]));
}

// A new ref each time, with the oldest snapshot following, so that every record evicts one.
void RecordAndEvict(benchmark::State& state) {
  struct Window {
    std::unique_ptr<ConflictHistory> history;
    uint64_t newest;
  };
  const auto records = static_cast<uint64_t>(state.range(0));
  Window& window = Shared<Window>(records, [&] {
    return std::make_unique<Window>(Window{HistoryOf(records), kFloor + records});
  });
  std::vector<Footprint> next;
  size_t i = 0;
  for (auto _ : state) {
    if (i == next.size()) {
      state.PauseTiming();
      next.clear();
      for (uint64_t n = 1; n <= kProbes; ++n) next.push_back(WriteOf(window.newest + n));
      i = 0;
      state.ResumeTiming();
    }
    const uint64_t lsn = ++window.newest;
    window.history->SetOldestSnapshot(wal::Lsn(lsn - records));
    window.history->Record(next[i++], wal::Lsn(lsn), TransactionId());
  }
}

// What is prepared outside the critical section for it.
void MakeFootprint(benchmark::State& state) {
  uint64_t number = 0;
  for (auto _ : state) benchmark::DoNotOptimize(WriteOf(++number));
}

class ConflictHistoryBench final : public Program {
 public:
  using Program::Program;

  // The order is the order within a round: a size beside its floor.
  absl::StatusOr<std::vector<Question>> Prepare() override {
    std::vector<std::pair<int64_t, std::string>> sizes = {
        {1'000, "1 k"}, {100'000, "100 k"}, {1'000'000, "1 M"}};
    if (!options().quick) sizes.emplace_back(10'000'000, "10 M");
    for (const auto& [records, text] : sizes) Add(records, text + " records");
    benchmark::RegisterBenchmark("MakeFootprint", MakeFootprint);
    for (const auto& [kind, name] :
         {std::pair{"miss", "CheckMiss"}, std::pair{"hit", "CheckHit"}}) {
      Ask(absl::StrCat("conflict check of one written ref, ", kind, ", 1 M records"),
          absl::StrCat(name, "/1000000"), "itself, 1 k records", absl::StrCat(name, "/1000"));
    }
    Ask("making the footprint of one written ref", "MakeFootprint", "", "");
    return std::move(questions_);
  }

 private:
  void Add(int64_t records, const std::string& text) {
    benchmark::RegisterBenchmark("CheckMiss", CheckMiss)->Arg(records);
    benchmark::RegisterBenchmark("CheckHit", CheckHit)->Arg(records);
    benchmark::RegisterBenchmark("FlatHashFloor", FlatHashFloor)->Arg(records);
    benchmark::RegisterBenchmark("RecordAndEvict", RecordAndEvict)->Arg(records);
    const std::string n = absl::StrCat("/", records);
    const std::string floor = "one look-up in a flat hash map";
    Ask("conflict check of one written ref, miss, " + text, "CheckMiss" + n, floor,
        "FlatHashFloor" + n);
    Ask("conflict check of one written ref, hit, " + text, "CheckHit" + n, floor,
        "FlatHashFloor" + n);
    Ask("recording one written ref and evicting one, " + text, "RecordAndEvict" + n, floor,
        "FlatHashFloor" + n);
    questions_.push_back({"memory of the history, " + text + " of a new ref each", "B/record",
                          "CheckMiss" + n, "", "", "bytes_a_record"});
  }
  void Ask(const std::string& text, const std::string& name, const std::string& peer,
           const std::string& peer_name) {
    questions_.push_back({text, "ns", name, peer, peer_name, kNanoseconds});
  }

  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ConflictHistoryBench>(
      argc, argv, /*needs_directory=*/false);
}
