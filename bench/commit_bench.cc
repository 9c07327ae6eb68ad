// How many durable single-ref commits a second, by 1 to 256 committers, in one repository and in 1,024?
//
// Each shape is measured in pairs (pairs.h) with RocksDB's transactions, and RocksDB with itself to
// show the noise. The JSON also has a raw log, Git, RocksDB's plain writes and RocksDB without log
// recycling as peers.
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

constexpr int kManyRepositories = 1024;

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

enum class RocksLoad { kTransactions, kPuts, kBatches };

class RocksContender final : public Contender {
 public:
  RocksContender(const History* history, std::unique_ptr<RocksPeer> peer, int in_flight, RocksLoad load, int repositories)
      : history_(history),
        peer_(std::move(peer)),
        load_(load),
        in_flight_(in_flight),
        repositories_(repositories),
        batch_(load == RocksLoad::kBatches ? in_flight : 1),
        threads_(in_flight / batch_) {}

  LoadResult Run(absl::Duration duration) override {
    return peer_->WatchLog([&] {
      LoadResult result = threads_.Run(duration, [this](int thread, int64_t number) { return Write(thread, number); });
      result.done *= batch_;
      return result;
    });
  }

  absl::Status Finish(benchmark::State& /*state*/) override { return peer_->CheckLogWasRecycled(); }

 private:
  absl::Status Write(int thread, int64_t number) {
    const ObjectId& value = history_->commits[static_cast<size_t>(number) % history_->commits.size()];
    for (int lane = thread * batch_; lane < (thread + 1) * batch_; ++lane) {
      // The committers go through the repositories as ours do. The key is short enough to need no allocation.
      const std::string ref = absl::StrCat((lane + number * in_flight_) % repositories_, "/c", lane);
      REPOTXN_RETURN_IF_ERROR(load_ == RocksLoad::kPuts ? peer_->Put(ref, value) : peer_->Transact(thread, ref, value));
    }
    return load_ == RocksLoad::kBatches ? peer_->SyncBatch() : absl::OkStatus();
  }

  const History* const history_;
  const std::unique_ptr<RocksPeer> peer_;
  const RocksLoad load_;
  const int in_flight_;
  const int repositories_;
  const int batch_;  // The commits that one thread has in flight.
  LoadThreads threads_;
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
    for (const int n : counts) Add("DurableSingleRefCommit", n, "blocking", Ours({.committers = n}), rocks_, Rocks(n));
    for (const int n : counts) {
      if (options().quick && n != 64) continue;
      Add("ManyRepositories", n, "blocking, 1,024 repositories", Ours({.committers = n, .partitions = kManyRepositories}), rocks_,
          Rocks(n, RocksLoad::kTransactions, /*recycles_log=*/true, kManyRepositories));
    }
    for (const int n : counts) {
      if (n < 64) continue;
      // The faster of the two peers is the baseline.
      const MakeContender ours = Ours({.committers = n, .is_async = true});
      Add("AsyncSingleRefCommit", n, "asynchronous", ours, rocks_, Rocks(n));
      Add("AsyncBesideBatches", n, "asynchronous", ours, rocks_ + ", batched", Rocks(n, RocksLoad::kBatches));
    }
    Add("RocksTransaction", 64, "of RocksDB, as a control", Rocks(64), rocks_, Rocks(64));
    if (!options().quick) {
      for (const int n : counts) AddDetails(n);
    }
    return std::move(questions_);
  }

 private:
  MakeContender Ours(const StoreCommitters::Shape& shape) const {
    return [=, this](const std::string& directory) { return std::make_unique<StoreContender>(&history_, directory, shape); };
  }
  MakeContender Rocks(int committers, RocksLoad load = RocksLoad::kTransactions, bool recycles_log = true, int repositories = 1) const {
    return [=, this](const std::string& directory) -> absl::StatusOr<std::unique_ptr<Contender>> {
      const RocksPeer::Options rocks{.threads = committers, .recycles_log = recycles_log, .is_batched = load == RocksLoad::kBatches};
      REPOTXN_ASSIGN_OR_RETURN(auto peer, RocksPeer::Open(directory, rocks));
      return std::make_unique<RocksContender>(&history_, std::move(peer), committers, load, repositories);
    };
  }

  void AddDetails(int n) {
    const auto add = [&](const std::string& name, const std::string& peer, MakeContender make) {
      Add(name, n, "blocking", Ours({.committers = n}), peer, std::move(make), /*is_detail=*/true);
    };
    add("BesideRawLog", "raw log", [n](const std::string& path) { return std::make_unique<PlainContender<RawCommitters>>(path, n); });
    add("BesideGit", "git update-ref --stdin", [n, this](const std::string& directory) {
      return std::make_unique<PlainContender<GitCommitters>>(&history_, directory, n);
    });
    if (n != 1 && n != 64) return;
    add("BesideRocksPut", rocks_ + ", synced put", Rocks(n, RocksLoad::kPuts));
    add("BesideGrowingLog", rocks_ + ", no recycling", Rocks(n, RocksLoad::kTransactions, /*recycles_log=*/false));
  }

  void Add(const std::string& name, int committers, const std::string& kind, MakeContender ours, const std::string& peer,
           MakeContender theirs, bool is_detail = false) {
    const std::string benchmark = absl::StrCat(name, "/committers:", committers);
    // A turn ends with writing every changed ref, which a running store does only every few seconds.
    const bool is_long = name == "ManyRepositories";
    const int pairs = is_long ? std::min(6, PairsToRun(options(), is_detail)) : PairsToRun(options(), is_detail);
    const absl::Duration turn = std::max(Length(0.4, 0.25), absl::Seconds(is_long && !options().quick ? 5 : 0));
    RegisterPairs(benchmark, {std::move(ours), std::move(theirs), Directory("pairs"), pairs, turn});
    questions_.push_back({.text = absl::StrCat(committers, " ", kind),
                          .unit = "/s",
                          .benchmark = benchmark,
                          .peer = peer,
                          .measure = kPairs,
                          .is_detail = is_detail});
  }

  const std::string rocks_ = RocksPeer::Name();
  History history_;
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::CommitBench>(argc, argv);
}
