// What does a committer itself do for a durable single-ref commit: how many instructions, how many
// allocations, how many mutexes acquired, and how long does it keep others out?
//
// Counted in the thread that commits, from begin to answer, with nobody beside it and no background
// work: numbers of the code, the same on every machine but for the time. Allocations are calls of
// operator new, which this program replaces. Mutexes are those of storage/base/sync.h: each passes a
// scheduling point when it is acquired and one when it is released, and a hook counts them; nothing
// is compiled into the store for it. Nobody waits here, so that half the points are acquisitions.
//
// For instructions the program runs itself under callgrind, which counts user space only and hides
// the processor's SHA extensions. That needs Valgrind 3.21 or later, for openat2.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "bench/support/bench_store.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "refs/ref_name.h"
#include "storage/base/sync.h"
#include "storage/child_process.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

struct Counts {
  int64_t allocations = 0;
  int64_t bytes = 0;
  int64_t scheduling_points = 0;
};
thread_local Counts counts;

void* Allocate(size_t size) {
  ++counts.allocations;
  counts.bytes += static_cast<int64_t>(size);
  void* const memory = std::malloc(size);
  if (memory == nullptr) std::abort();
  return memory;
}

}  // namespace
}  // namespace repotxn::bench

void* operator new(size_t size) { return repotxn::bench::Allocate(size); }
void* operator new[](size_t size) { return repotxn::bench::Allocate(size); }
void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete[](void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, size_t) noexcept { std::free(memory); }
void operator delete[](void* memory, size_t) noexcept { std::free(memory); }

// Callgrind counts inside this function, and writes one numbered file after each call.
extern "C" [[gnu::noinline]] void RepotxnCounted(const std::function<void()>& work) {
  work();
  benchmark::ClobberMemory();  // prevents a tail call
}

namespace repotxn::bench {
namespace {

class PointCounter final : public storage::SchedulingHook {
 public:
  PointCounter() { storage::SetSchedulingHook(this); }
  ~PointCounter() override { storage::SetSchedulingHook(nullptr); }
  void OnSchedulingPoint() override { ++counts.scheduling_points; }
};

constexpr int64_t kCommits = 500;  // a round
// Under callgrind, between two background rounds; about what a busy store commits in that time.
constexpr int64_t kCountedCommits = 1000;
// Set in the process that runs under callgrind.
constexpr char kCountedVariable[] = "REPOTXN_BENCH_COUNTED";

// Runs this program under callgrind. Returns the instructions of each call of RepotxnCounted().
// kUnimplemented if there is no Valgrind that can run a store.
absl::StatusOr<std::vector<int64_t>> CountInstructions(const std::string& directory) {
  std::filesystem::create_directories(directory);
  const std::string out = directory + "/callgrind.out";
  const char* const path = std::getenv("PATH");
  storage::ChildOptions options;
  options.argv = {"/usr/bin/env",
                  "valgrind",
                  "--tool=callgrind",
                  "--toggle-collect=RepotxnCounted",
                  "--dump-after=RepotxnCounted",
                  "--callgrind-out-file=" + out,
                  std::filesystem::read_symlink("/proc/self/exe"),
                  "--dir",
                  directory};
  options.environment = {absl::StrCat("PATH=", path != nullptr ? path : "/usr/bin:/bin"),
                         absl::StrCat(kCountedVariable, "=1")};
  options.stderr_stream = storage::ChildStream::NewPipe();
  REPOTXN_ASSIGN_OR_RETURN(const auto child, storage::ChildProcess::Start(options));
  REPOTXN_ASSIGN_OR_RETURN(const storage::ChildOutput output,
                           child->Communicate("", {}, absl::Minutes(5)));
  if (output.exit == storage::ExitStatus{.code = 127})
    return absl::UnimplementedError("valgrind is not installed");
  if (!output.exit.ok() && absl::StrContains(output.err, "openat2"))
    return absl::UnimplementedError("this valgrind lacks openat2: expected 3.21 or later");
  if (!output.exit.ok()) return absl::UnknownError("valgrind failed: " + output.err);
  std::vector<int64_t> totals;
  while (std::ifstream dump{absl::StrCat(out, ".", totals.size() + 1)}) {
    int64_t total = -1;
    for (std::string line; std::getline(dump, line);) {
      absl::string_view number = line;
      if (absl::ConsumePrefix(&number, "totals:") && !absl::SimpleAtoi(number, &total)) total = -1;
    }
    if (total < 0) return absl::UnknownError("callgrind's output has no totals");
    totals.push_back(total);
  }
  return totals;
}

class CommitCostBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    txn::StoreOptions options;
    options.background_thread = false;
    REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(&history_, Directory("store"), 1, options));
    Add("CommitOwnRef", "a durable commit of a ref",
        [&](int64_t n) { return store_->SetRef(0, "refs/heads/main", store_->Commit(n)); });
    Add("CommitNewRef", "a durable commit of a new ref", [&](int64_t n) {
      return store_->SetRef(0, absl::StrCat("refs/heads/new/", n), store_->Commit(n));
    });
    Add("BeginAndRead", "begin and read of a ref", [&](int64_t) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const auto transaction, store_->store().Begin({}));
      return transaction->ReadRef(store_->id(0), refs::RefName::Literal("refs/heads/main"))
          .status();
    });
    if (std::getenv(kCountedVariable) != nullptr) {
      for (const Workload& workload : workloads_) REPOTXN_RETURN_IF_ERROR(RunCounted(workload));
      return std::vector<Question>();
    }
    Register("Instructions", [this](auto& state) { return ReportInstructions(state); });
    questions_.push_back({"time that a commit holds its partition, nobody beside it", "ns",
                          "CommitOwnRef", "", "", "section_ns"});
    return questions_;
  }
  absl::Status Finish() override { return store_->Close(); }

 private:
  struct Workload {
    std::string name;
    std::function<absl::Status(int64_t)> action;
  };

  void Add(const std::string& name, const std::string& text,
           const std::function<absl::Status(int64_t)>& action) {
    Register(name, [this, action](auto& state) { return Count(action, state); });
    workloads_.push_back({name, action});
    questions_.push_back({"instructions in " + text, "", "Instructions", "", "", name});
    questions_.push_back({"instructions in the background for " + text, "", "Instructions", "", "",
                          name + "Background"});
    questions_.push_back({"allocations in " + text, "", name, "", "", "allocations"});
    questions_.push_back({"bytes allocated in " + text, "B", name, "", "", "bytes"});
    questions_.push_back({"mutexes acquired in " + text, "", name, "", "", "mutexes"});
  }
  // Counts the workload, then the background round that follows it, after one such pair to warm up.
  absl::Status RunCounted(const Workload& workload) {
    absl::Status status;
    const std::function<void()> commits = [&] {
      for (int64_t i = 0; i < kCountedCommits; ++i) status.Update(workload.action(++number_));
    };
    const std::function<void()> round = [&] { status.Update(store_->store().RunBackgroundWork()); };
    commits();
    round();
    RepotxnCounted(commits);
    RepotxnCounted(round);
    return status;
  }
  LoadResult ReportInstructions(benchmark::State& state) {
    if (!instructions_) {
      instructions_ = CountInstructions(Directory("counted"));
      if (absl::IsUnimplemented(instructions_->status()))
        std::printf("instructions are skipped: %s\n", instructions_->status().ToString().c_str());
    }
    LoadResult result{.done = 1, .elapsed = absl::Seconds(1)};
    if (absl::IsUnimplemented(instructions_->status())) return result;
    if (!instructions_->ok()) return {.status = instructions_->status()};
    const std::vector<int64_t>& totals = **instructions_;
    if (totals.size() != 2 * workloads_.size())
      return {.status = absl::UnknownError("callgrind wrote an unexpected number of files")};
    for (size_t i = 0; i < totals.size(); ++i) {
      state.counters[workloads_[i / 2].name + (i % 2 == 0 ? "" : "Background")] =
          static_cast<double>(totals[i]) / kCountedCommits;
    }
    return result;
  }
  LoadResult Count(const std::function<absl::Status(int64_t)>& action, benchmark::State& state) {
    const storage::TimeCounts sections = store_->store().Metrics().critical_section;
    Counts sum;
    LoadResult result = RunLoad(
        1, absl::InfiniteDuration(),
        [&](int, int64_t) {
          const int64_t number = ++number_;
          const PointCounter counter;
          counts = {};
          const absl::Status status = action(number);
          sum.allocations += counts.allocations;
          sum.bytes += counts.bytes;
          sum.scheduling_points += counts.scheduling_points;
          return status;
        },
        kCommits);
    const storage::TimeCounts after = store_->store().Metrics().critical_section;
    const auto each = [](int64_t number) { return static_cast<double>(number) / kCommits; };
    state.counters["allocations"] = each(sum.allocations);
    state.counters["bytes"] = each(sum.bytes);
    state.counters["mutexes"] = each(sum.scheduling_points / 2);
    state.counters["section_ns"] =
        absl::ToDoubleNanoseconds(after.total - sections.total) /
        static_cast<double>(std::max<int64_t>(after.count() - sections.count(), 1));
    if (result.status.ok()) result.status = store_->store().Checkpoint();
    return result;
  }

  History history_;
  std::unique_ptr<BenchStore> store_;
  int64_t number_ = 0;
  std::vector<Workload> workloads_;
  std::vector<Question> questions_;
  // The counts do not vary, so all rounds share one run.
  std::optional<absl::StatusOr<std::vector<int64_t>>> instructions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::CommitCostBench>(argc, argv);
}
