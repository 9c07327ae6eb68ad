// How many durable single-ref commits a second, by 1 to 256 committers, in one partition and in 64?
//
// Each shape is measured in pairs (pairs.h) with RocksDB's transactions, and RocksDB with itself to
// show the noise. The JSON also has a raw log, Git and RocksDB's plain writes as peers.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/committers.h"
#include "bench/support/pairs.h"
#include "bench/support/program.h"
#include "bench/support/rocks_peer.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr int kPartitions = 64;
// Fewer pairs have no confidence interval, and more narrow it to a few percent.
constexpr int kFewPairs = 6;
constexpr int kManyPairs = 30;

class StoreContender final : public Contender {
 public:
  StoreContender(const History* history, const std::string& directory, const StoreCommitters::Shape& shape)
      : committers_(history, directory, shape) {}

  LoadResult Run(absl::Duration duration) override {
    if (elapsed_ == absl::ZeroDuration()) {
      if (absl::Status opened = committers_.Open(); !opened.ok()) return {.status = opened};
    }
    LoadResult result = committers_.Run(duration);
    // The time includes writing the repositories, and any new segment or checkpoint that is due.
    AddTo(&result, [this] { return committers_.store().RunBackgroundWork(); });
    AddTo(&result, [this] { return committers_.store().Materialize(); });
    elapsed_ += result.elapsed;
    return result;
  }

  absl::Status Finish(benchmark::State& state) override {
    const txn::StoreMetrics metrics = committers_.store().Metrics();
    const auto syncs = static_cast<double>(metrics.log_syncs), commits = static_cast<double>(metrics.commits);
    state.counters["commits_a_sync"] = commits / syncs;
    state.counters["sync_us"] = absl::ToDoubleMicroseconds(metrics.group_appended.total) / syncs;
    for (size_t bucket = 0; bucket < storage::TimeCounts::kBounds; ++bucket) {
      if (metrics.group_appended.buckets[bucket] == 0) continue;
      state.counters["syncs_within_ms"] = absl::ToDoubleMilliseconds(storage::TimeCounts::BoundOf(bucket));
    }
    state.counters["log_busy"] = absl::FDivDuration(metrics.group_appended.total, elapsed_);
    state.counters["section_ns"] = absl::ToDoubleNanoseconds(metrics.critical_section.total) / commits;
    return committers_.Close(metrics.commits);
  }

 private:
  StoreCommitters committers_;
  absl::Duration elapsed_;
};

class RocksContender final : public Contender {
 public:
  using Write = absl::Status (RocksPeer::*)(const std::string&, const ObjectId&);
  RocksContender(const History* history, std::unique_ptr<RocksPeer> peer, int committers, Write write)
      : history_(history), peer_(std::move(peer)), threads_(committers), write_(write) {}

  LoadResult Run(absl::Duration duration) override {
    return threads_.Run(duration, [this](int thread, int64_t number) {
      const size_t commit = static_cast<size_t>(number) % history_->commits.size();
      return ((*peer_).*write_)(absl::StrCat("refs/heads/c", thread), history_->commits[commit]);
    });
  }

 private:
  const History* const history_;
  const std::unique_ptr<RocksPeer> peer_;
  LoadThreads threads_;
  const Write write_;
};

template <typename Committers>
class PlainContender final : public Contender {
 public:
  template <typename... Arguments>
  explicit PlainContender(Arguments... arguments) : committers_(arguments...) {}

  LoadResult Run(absl::Duration duration) override { return committers_.Measure(duration); }

 private:
  Committers committers_;
};

class CommitBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    const std::vector<int> counts = options().quick ? std::vector{1, 64} : std::vector{1, 4, 16, 64, 256};
    for (const int n : counts) Add("DurableSingleRefCommit", n, "blocking", Ours({.committers = n}), "RocksDB", Rocks(n));
    for (const int n : counts) {
      if (n < 64) continue;
      Add("AsyncSingleRefCommit", n, "asynchronous", Ours({.committers = n, .is_async = true}), "RocksDB", Rocks(n));
    }
    Add("RocksTransaction", 64, "of RocksDB, as a control", Rocks(64), "RocksDB", Rocks(64));
    if (!options().quick) {
      for (const int n : counts) AddDetails(n);
    }
    return std::move(questions_);
  }

 private:
  MakeContender Ours(const StoreCommitters::Shape& shape) const {
    return [=, this](const std::string& directory) { return std::make_unique<StoreContender>(&history_, directory, shape); };
  }
  MakeContender Rocks(int committers, RocksContender::Write write = &RocksPeer::Transact) const {
    return [=, this](const std::string& directory) -> absl::StatusOr<std::unique_ptr<Contender>> {
      REPOTXN_ASSIGN_OR_RETURN(auto peer, RocksPeer::Open(directory));
      return std::make_unique<RocksContender>(&history_, std::move(peer), committers, write);
    };
  }

  void AddDetails(int n) {
    const auto add = [&](const std::string& name, const std::string& peer, MakeContender make) {
      Add(name, n, "blocking", Ours({.committers = n}), peer, std::move(make), /*is_detail=*/true);
    };
    add("BesideRawLog", "raw log", [n](const std::string& path) { return std::make_unique<PlainContender<RawCommitters>>(path, n); });
    if (n != 1 && n != 64) return;
    add("BesideGit", "git update-ref --stdin", [n, this](const std::string& directory) {
      return std::make_unique<PlainContender<GitCommitters>>(&history_, directory, n);
    });
    add("BesideRocksPut", "RocksDB, synced put", Rocks(n, &RocksPeer::Put));
    add("BesidePartitions", "the same in 64 partitions", Ours({.committers = n, .partitions = kPartitions}));
  }

  void Add(const std::string& name, int committers, const std::string& kind, MakeContender ours, const std::string& peer,
           MakeContender theirs, bool is_detail = false) {
    const std::string benchmark = absl::StrCat(name, "/committers:", committers);
    const int pairs = options().has_rounds ? options().rounds : options().quick || is_detail ? kFewPairs : kManyPairs;
    RegisterPairs(benchmark, {std::move(ours), std::move(theirs), Directory("pairs"), pairs, Length(0.4, 0.25)});
    questions_.push_back({.text = absl::StrCat(committers, " ", kind),
                          .unit = "/s",
                          .benchmark = benchmark,
                          .peer = peer,
                          .measure = kPairs,
                          .is_detail = is_detail});
  }

  History history_;
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::CommitBench>(argc, argv);
}
