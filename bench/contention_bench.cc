// Throughput, abort rate and latency of read-modify-write transactions on 1,000 refs of one
// repository, with uniform and Zipfian access, while housekeeping repacks and prunes it.
//
// A transaction reads two refs and moves the first to the next commit of a history, so each ref
// counts its updates and a lost update fails the benchmark. It is retried until it commits, and its
// latency includes the retries. The peer does the same in RocksDB's OptimisticTransactionDB.
#include <algorithm>
#include <atomic>
#include <cmath>
#include <memory>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "bench/support/bench_store.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "bench/support/rocks_peer.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr size_t kRefs = 1000;
constexpr int kCommits = 256;
// YCSB's default skew: the hottest ref gets 13% of the accesses.
constexpr double kZipfExponent = 0.99;
constexpr absl::Duration kHousekeepingPause = absl::Milliseconds(250);

struct Client {
  std::mt19937_64 random;
  std::vector<double> latencies_ms = {};
  int64_t attempts = 0;
};

// Runs one transaction until it commits, and counts the attempts.
using Transact = absl::FunctionRef<absl::Status(size_t written, size_t read, int64_t* attempts)>;

LoadResult RunClients(int count, double exponent, absl::Duration length, const Transact& transact,
                      benchmark::State& state) {
  std::vector<double> cumulative;
  for (size_t rank = 1; rank <= kRefs; ++rank) {
    const double weight = std::pow(static_cast<double>(rank), -exponent);
    cumulative.push_back(weight + (cumulative.empty() ? 0 : cumulative.back()));
  }
  const auto pick = [&](Client& client) {
    const double at = std::uniform_real_distribution<double>(0, cumulative.back())(client.random);
    return static_cast<size_t>(std::ranges::lower_bound(cumulative, at) - cumulative.begin());
  };
  std::vector<Client> clients;
  for (uint64_t seed = 0; seed < static_cast<uint64_t>(count); ++seed) {
    clients.push_back({std::mt19937_64(seed)});
  }
  LoadResult result = RunLoad(count, length, [&](int thread, int64_t) {
    Client& client = clients[static_cast<size_t>(thread)];
    const size_t written = pick(client);
    const absl::Time start = absl::Now();
    absl::Status status = transact(written, pick(client), &client.attempts);
    client.latencies_ms.push_back(absl::ToDoubleMilliseconds(absl::Now() - start));
    return status;
  });
  std::vector<double> latencies;
  int64_t attempts = 0;
  for (const Client& client : clients) {
    latencies.insert(latencies.end(), client.latencies_ms.begin(), client.latencies_ms.end());
    attempts += client.attempts;
  }
  if (!result.status.ok() || latencies.empty()) return result;
  std::ranges::sort(latencies);
  state.counters["p50_ms"] = latencies[latencies.size() / 2];
  state.counters["p99_ms"] = latencies[latencies.size() * 99 / 100];
  state.counters["aborted_percent"] =
      100 * static_cast<double>(attempts - result.done) / static_cast<double>(attempts);
  return result;
}

class ContentionBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), kCommits));
    REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(&history_, Directory("store"), 1,
                                                      {.unreachable_grace = absl::ZeroDuration()}));
    REPOTXN_ASSIGN_OR_RETURN(rocks_, RocksPeer::Open(Directory("rocks")));
    // Keeps the whole history reachable.
    REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, "refs/heads/main", history_.commits.back()));
    for (int i = 0; i < kCommits; ++i) next_[store_->Commit(i)] = store_->Commit(i + 1);
    for (size_t i = 0; i < kRefs; ++i) {
      names_.push_back(refs::RefName::Literal(absl::StrCat("refs/heads/b", i)));
      REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, names_.back().view(), store_->Commit(0)));
      REPOTXN_RETURN_IF_ERROR(rocks_->PutUnsynced(names_.back().text(), store_->Commit(0)));
    }
    for (const int clients : options().quick ? std::vector{64} : std::vector{1, 4, 16, 64, 256}) {
      Add("uniform", 0, clients);
      Add("Zipfian", kZipfExponent, clients);
    }
    return std::move(questions_);
  }

  absl::Status Finish() override {
    REPOTXN_ASSIGN_OR_RETURN(auto reader, store_->store().Begin({}));
    for (size_t i = 0; i < kRefs; ++i) {
      REPOTXN_ASSIGN_OR_RETURN(const auto value, reader->ReadRef(store_->id(0), names_[i]));
      if (value.oid() != store_->Commit(updates_[i])) {
        return absl::DataLossError(absl::StrCat("an update of ", names_[i].view(), " was lost"));
      }
    }
    reader.reset();
    REPOTXN_RETURN_IF_ERROR(store_->Close());
    return RunGit({"--git-dir=" + store_->Directory(0), "fsck"}).status();
  }

 private:
  void Add(const std::string& access, double exponent, int clients) {
    const std::string shape = absl::StrCat("/", access, "/clients:", clients);
    Register("Contention" + shape,
             [=, this](auto& state) { return MeasureStore(clients, exponent, state); });
    Register("RocksContention" + shape, [=, this](auto& state) {
      const auto transact = [this](size_t written, size_t read, int64_t* attempts) {
        return rocks_->Advance(names_[written].text(), names_[read].text(), next_, attempts);
      };
      return RunClients(clients, exponent, Length(1.5, 0.5), transact, state);
    });
    const auto ask = [&](const char* what, const char* unit, const char* measure) {
      questions_.push_back({absl::StrCat("contention, ", access, ", ", clients,
                                         clients == 1 ? " client: " : " clients: ", what),
                            unit, "Contention" + shape, "RocksDB, OptimisticTransactionDB, synced",
                            "RocksContention" + shape, measure});
    };
    ask("commits", "/s", kItemsPerSecond);
    ask("attempts aborted", "%", "aborted_percent");
    ask("p50", "ms", "p50_ms");
    ask("p99", "ms", "p99_ms");
  }

  LoadResult MeasureStore(int clients, double exponent, benchmark::State& state) {
    absl::Notification is_over;
    absl::Status housekeeping;
    int64_t pruned = 0;
    std::thread housekeeper([&] {
      do {
        housekeeping = AddGarbageAndPrune(&pruned);
      } while (housekeeping.ok() && !is_over.WaitForNotificationWithTimeout(kHousekeepingPause));
    });
    const auto transact = [this](size_t written, size_t read, int64_t* attempts) {
      return Advance(written, read, attempts);
    };
    LoadResult result = RunClients(clients, exponent, Length(1.5, 0.5), transact, state);
    is_over.Notify();
    housekeeper.join();
    result.status.Update(housekeeping);
    state.counters["objects_pruned"] = static_cast<double>(pruned);
    return result;
  }

  absl::Status Advance(size_t written, size_t read, int64_t* attempts) {
    const auto body = [&](txn::Transaction& txn) -> absl::Status {
      ++*attempts;
      REPOTXN_ASSIGN_OR_RETURN(const auto old, txn.ReadRef(store_->id(0), names_[written]));
      REPOTXN_RETURN_IF_ERROR(txn.ReadRef(store_->id(0), names_[read]).status());
      return txn.UpdateRef(store_->id(0), {.name = names_[written],
                                           .value = refs::RefValue::Object(next_.at(old.oid()))});
    };
    absl::Status status;
    do {
      status = store_->store().Run({}, body).status;
    } while (absl::IsAborted(status));
    if (status.ok()) ++updates_[written];
    return status;
  }

  absl::Status AddGarbageAndPrune(int64_t* pruned) {
    const std::string garbage = absl::StrCat("garbage ", ++garbage_);
    const auto add = [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(auto* objects, txn.Objects(store_->id(0)));
      return objects->WriteBlob(garbage).status();
    };
    REPOTXN_RETURN_IF_ERROR(store_->store().Run({}, add).status);
    REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse("bench/r0"));
    REPOTXN_ASSIGN_OR_RETURN(const auto tasks,
                             store_->store().RunHousekeeping(path, {.all = true}));
    for (const txn::TaskResult& task : tasks) {
      if (task.outcome() == txn::TaskOutcome::kFailed) return task.status;
      *pruned += task.repack.removed;
    }
    return absl::OkStatus();
  }

  History history_;
  absl::flat_hash_map<ObjectId, ObjectId> next_;
  std::vector<refs::RefName> names_;
  std::vector<std::atomic<int64_t>> updates_ = std::vector<std::atomic<int64_t>>(kRefs);
  std::unique_ptr<BenchStore> store_;
  std::unique_ptr<RocksPeer> rocks_;
  int64_t garbage_ = 0;
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ContentionBench>(argc, argv);
}
