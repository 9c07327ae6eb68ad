// Throughput, abort rate and latency of read-modify-write transactions on 1,000 refs of one
// repository, with uniform and Zipfian access. One more row shows what it costs if housekeeping
// repacks and prunes that repository all the time.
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
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "absl/time/clock.h"
#include "bench/support/bench_store.h"
#include "bench/support/load.h"
#include "bench/support/pairs.h"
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

struct Shape {
  const History* history = nullptr;
  int clients = 1;
  double exponent = 0;
  bool has_housekeeping = false;
};

// The clients and their accounts, which are the same on both sides.
class Clients : public Contender {
 public:
  // `prefix` begins the names of this side's counters.
  Clients(const Shape& shape, std::string prefix)
      : commits_(shape.history->commits), prefix_(std::move(prefix)), threads_(shape.clients) {
    for (size_t i = 0; i < commits_.size(); ++i) successors_[Commit(i)] = Commit(i + 1);
    for (size_t i = 0; i < kRefs; ++i) {
      names_.push_back(refs::RefName::Literal(absl::StrCat("refs/heads/b", i)));
      const double weight = std::pow(static_cast<double>(i + 1), -shape.exponent);
      cumulative_.push_back(weight + (cumulative_.empty() ? 0 : cumulative_.back()));
    }
    for (uint64_t seed = 0; seed < static_cast<uint64_t>(shape.clients); ++seed)
      clients_.push_back({std::mt19937_64(seed)});
  }

  LoadResult Run(absl::Duration duration) override {
    return threads_.Run(duration, [this](int thread, int64_t) {
      Client& client = clients_[static_cast<size_t>(thread)];
      const size_t written = Pick(client), read = Pick(client);
      const absl::Time start = absl::Now();
      REPOTXN_RETURN_IF_ERROR(Advance(thread, names_[written], names_[read], &client.attempts));
      client.latencies_ms.push_back(absl::ToDoubleMilliseconds(absl::Now() - start));
      ++updates_[written];
      return absl::OkStatus();
    });
  }

  absl::Status Finish(benchmark::State& state) override {
    for (size_t i = 0; i < kRefs; ++i) {
      REPOTXN_ASSIGN_OR_RETURN(const ObjectId value, Read(names_[i]));
      if (value != Commit(updates_[i]))
        return absl::DataLossError(absl::StrCat("an update of ", names_[i].view(), " was lost"));
    }
    std::vector<double> latencies;
    int64_t attempts = 0;
    for (const Client& client : clients_) {
      latencies.insert(latencies.end(), client.latencies_ms.begin(), client.latencies_ms.end());
      attempts += client.attempts;
    }
    std::ranges::sort(latencies);
    state.counters[prefix_ + "p50_ms"] = latencies.at(latencies.size() / 2);
    state.counters[prefix_ + "p99_ms"] = latencies.at(latencies.size() * 99 / 100);
    state.counters[prefix_ + "aborted_percent"] =
        100 * static_cast<double>(attempts - std::ssize(latencies)) / static_cast<double>(attempts);
    return absl::OkStatus();
  }

 protected:
  // Runs one transaction until it commits, and counts the attempts.
  virtual absl::Status Advance(int thread, const refs::RefName& written, const refs::RefName& read,
                               int64_t* attempts) = 0;
  virtual absl::StatusOr<ObjectId> Read(const refs::RefName& name) = 0;

  const ObjectId& Commit(size_t number) const { return commits_[number % commits_.size()]; }
  const absl::flat_hash_map<ObjectId, ObjectId>& successors() const { return successors_; }
  const std::vector<refs::RefName>& names() const { return names_; }

 private:
  struct Client {
    std::mt19937_64 random;
    std::vector<double> latencies_ms = {};
    int64_t attempts = 0;
  };

  size_t Pick(Client& client) const {
    const double at = std::uniform_real_distribution<double>(0, cumulative_.back())(client.random);
    return static_cast<size_t>(std::ranges::lower_bound(cumulative_, at) - cumulative_.begin());
  }

  const std::vector<ObjectId> commits_;
  const std::string prefix_;
  absl::flat_hash_map<ObjectId, ObjectId> successors_;
  std::vector<refs::RefName> names_;
  std::vector<double> cumulative_;
  std::vector<std::atomic<size_t>> updates_ = std::vector<std::atomic<size_t>>(kRefs);
  std::vector<Client> clients_;
  LoadThreads threads_;
};

class RocksClients final : public Clients {
 public:
  using Clients::Clients;

  absl::Status Open(const Shape& shape, const std::string& directory) {
    REPOTXN_ASSIGN_OR_RETURN(rocks_, RocksPeer::Open(directory, {.threads = shape.clients}));
    for (const refs::RefName& name : names())
      REPOTXN_RETURN_IF_ERROR(rocks_->PutUnsynced(name.text(), Commit(0)));
    return absl::OkStatus();
  }

  LoadResult Run(absl::Duration duration) override {
    return rocks_->WatchLog([&] { return Clients::Run(duration); });
  }

  absl::Status Finish(benchmark::State& state) override {
    REPOTXN_RETURN_IF_ERROR(rocks_->CheckLogWasRecycled());
    return Clients::Finish(state);
  }

 private:
  absl::Status Advance(int thread, const refs::RefName& written, const refs::RefName& read,
                       int64_t* attempts) override {
    return rocks_->Advance(thread, written.text(), read.text(), successors(), attempts);
  }
  absl::StatusOr<ObjectId> Read(const refs::RefName& name) override {
    return rocks_->Get(name.text());
  }

  std::unique_ptr<RocksPeer> rocks_;
};

class StoreClients final : public Clients {
 public:
  StoreClients(const Shape& shape, std::string prefix)
      : Clients(shape, std::move(prefix)), has_housekeeping_(shape.has_housekeeping) {}

  absl::Status Open(const Shape& shape, const std::string& directory) {
    REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(shape.history, directory, 1,
                                                      {.unreachable_grace = absl::ZeroDuration()}));
    // Keeps the whole history reachable.
    REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, "refs/heads/main", shape.history->commits.back()));
    for (const refs::RefName& name : names())
      REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, name.view(), Commit(0)));
    return absl::OkStatus();
  }

  LoadResult Run(absl::Duration duration) override {
    LoadResult result =
        has_housekeeping_ ? RunBesideHousekeeping(duration) : Clients::Run(duration);
    AddTo(&result, [this] { return store_->store().RunBackgroundWork(); });
    AddTo(&result, [this] { return store_->store().Materialize(); });
    return result;
  }

  absl::Status Finish(benchmark::State& state) override {
    state.counters["objects_pruned"] = static_cast<double>(pruned_);
    REPOTXN_RETURN_IF_ERROR(Clients::Finish(state));
    REPOTXN_RETURN_IF_ERROR(store_->Close());
    return RunGit({"--git-dir=" + store_->Directory(0), "fsck"}).status();
  }

 private:
  absl::Status Advance(int /*thread*/, const refs::RefName& written, const refs::RefName& read,
                       int64_t* attempts) override {
    const auto body = [&](txn::Transaction& txn) -> absl::Status {
      ++*attempts;
      REPOTXN_ASSIGN_OR_RETURN(const auto old, txn.ReadRef(store_->id(0), written));
      REPOTXN_RETURN_IF_ERROR(txn.ReadRef(store_->id(0), read).status());
      const auto next = refs::RefValue::Object(successors().at(old.oid()));
      return txn.UpdateRef(store_->id(0), {.name = written, .value = next});
    };
    absl::Status status;
    do {
      status = store_->store().Run({}, body).status;
    } while (absl::IsAborted(status));
    return status;
  }

  absl::StatusOr<ObjectId> Read(const refs::RefName& name) override {
    REPOTXN_ASSIGN_OR_RETURN(const auto reader, store_->store().Begin({}));
    REPOTXN_ASSIGN_OR_RETURN(const auto value, reader->ReadRef(store_->id(0), name));
    return value.oid();
  }

  LoadResult RunBesideHousekeeping(absl::Duration duration) {
    absl::Notification is_over;
    absl::Status housekeeping;
    std::thread housekeeper([&] {
      do {
        housekeeping = AddGarbageAndPrune(&pruned_);
      } while (housekeeping.ok() && !is_over.WaitForNotificationWithTimeout(kHousekeepingPause));
    });
    LoadResult result = Clients::Run(duration);
    is_over.Notify();
    housekeeper.join();
    result.status.Update(housekeeping);
    return result;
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

  const bool has_housekeeping_;
  std::unique_ptr<BenchStore> store_;
  int64_t garbage_ = 0;
  int64_t pruned_ = 0;
};

template <typename Side>
MakeContender MakeSide(const Shape& shape, const char* prefix) {
  return [=](const std::string& directory) -> absl::StatusOr<std::unique_ptr<Contender>> {
    auto side = std::make_unique<Side>(shape, prefix);
    REPOTXN_RETURN_IF_ERROR(side->Open(shape, directory));
    return side;
  };
}

class ContentionBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), kCommits));
    for (const int clients : options().quick ? std::vector{64} : std::vector{1, 4, 16, 64, 256}) {
      Add("uniform", {&history_, clients, 0});
      Add("Zipfian", {&history_, clients, kZipfExponent});
    }
    Compare("Housekeeping", "uniform, with housekeeping",
            {.history = &history_, .clients = 64, .has_housekeeping = true}, "the same without",
            MakeSide<StoreClients>({&history_, 64}, "peer_"));
    return std::move(questions_);
  }

 private:
  void Add(const std::string& access, const Shape& shape) {
    Compare("Contention/" + access, access, shape, RocksPeer::Name(),
            MakeSide<RocksClients>(shape, "peer_"));
  }

  void Compare(const std::string& family, const std::string& access, const Shape& shape,
               const std::string& peer, MakeContender theirs) {
    const std::string name = absl::StrCat(family, "/clients:", shape.clients);
    const int pairs = PairsToRun(options(), /*is_detail=*/shape.clients != 64);
    RegisterPairs(name, {MakeSide<StoreClients>(shape, ""), std::move(theirs), Directory("pairs"),
                         pairs, Length(0.75, 0.5)});
    questions_.push_back({.text = absl::StrCat(shape.clients, " contending, ", access),
                          .unit = "/s",
                          .benchmark = name,
                          .peer = peer,
                          .measure = kPairs});
  }

  History history_;
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ContentionBench>(argc, argv);
}
