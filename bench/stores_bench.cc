// Measures 1, 4 and 8 stores of three nodes each on one etcd of three members.
//
// Each store has one committer, so every commit is one etcd transaction, which is the most that a
// commit can cost etcd. The peer is etcd alone, with as many clients and entries of about the same
// size. The stores exist only during their measurement. Nothing is compacted, so the growth of
// etcd's database shows what a commit writes. All processes share this machine.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "bench/support/committers.h"
#include "bench/support/etcd_log.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "bench/support/three_nodes.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "server/http/client.h"
#include "storage/status_macros.h"
#include "tests/support/temp_directory.h"

namespace repotxn::bench {
namespace {

constexpr int kStoresMax = 8;
// etcd reports its size as of the last commit of its backend, every 100 ms.
constexpr absl::Duration kBackendDelay = absl::Milliseconds(250);

// A running store with one repository.
class BenchedStore {
 public:
  absl::Status Start(const std::vector<std::string>& endpoints) {
    txn::StoreOptions options;
    options.segment_bytes = 4 << 20;  // Preparing full segments for 24 nodes takes too long.
    REPOTXN_ASSIGN_OR_RETURN(nodes_, ThreeNodes::StartOn(directory_.path(), endpoints, options));
    REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse("bench"));
    const auto create = [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(id_, txn.CreateRepository(path, {}));
      return absl::OkStatus();
    };
    return nodes_->owner().Run({}, create).status;
  }

  // A symbolic ref needs no objects.
  absl::Status Commit(int64_t number) {
    const refs::RefUpdate update = {
        .name = refs::RefName::Literal("refs/heads/current"),
        .value =
            refs::RefValue::Symbolic(refs::RefName::Literal(absl::StrCat("refs/heads/b", number)))};
    return nodes_->owner()
        .Run({}, [&](txn::Transaction& txn) { return txn.UpdateRef(id_, update); })
        .status;
  }

  ThreeNodes& nodes() { return *nodes_; }

 private:
  const testing::TempDirectory directory_;
  std::unique_ptr<ThreeNodes> nodes_;
  RepositoryId id_;
};

// Runs `step` on all stores in parallel.
absl::Status OnAll(std::vector<BenchedStore>& stores,
                   const std::function<absl::Status(BenchedStore&)>& step) {
  std::vector<std::future<absl::Status>> steps;
  steps.reserve(stores.size());
  for (BenchedStore& store : stores) {
    steps.push_back(std::async(std::launch::async, step, std::ref(store)));
  }
  absl::Status status;
  for (std::future<absl::Status>& one : steps) status.Update(one.get());
  return status;
}

class StoresBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    setenv("TMPDIR", options().directory.c_str(), 1);
    auto etcd = testing::EtcdCluster::Start({.members = 3, .quota_bytes = int64_t{8} << 30});
    if (absl::IsNotFound(etcd.status())) {
      std::printf("no etcd on this machine: many stores are not measured\n");
      return std::vector<Question>();
    }
    REPOTXN_ASSIGN_OR_RETURN(etcd_, std::move(etcd));
    const cluster::EtcdOptions client{.endpoints = etcd_->endpoints()};
    REPOTXN_ASSIGN_OR_RETURN(sequencer_, cluster::EtcdSequencer::Create(client));
    for (int i = 0; i < kStoresMax; ++i) {
      REPOTXN_ASSIGN_OR_RETURN(auto sequencer, cluster::EtcdSequencer::Create(client));
      logs_.push_back(
          std::make_unique<EtcdLog>(std::move(sequencer), absl::StrCat("/bench/", i, "/")));
      // These keys belong to no store, so the stores do not compact.
      REPOTXN_RETURN_IF_ERROR(logs_.back()->Append(1, kRecordBytes));
    }
    std::vector<Question> questions;
    for (const int count : {1, 4, kStoresMax}) AddStores(count, &questions);
    questions.push_back({.text = "etcd requests of an idle store",
                         .unit = "/s",
                         .benchmark = absl::StrCat("Stores/", kStoresMax),
                         .measure = "idle_requests"});
    return questions;
  }

 private:
  void AddStores(int count, std::vector<Question>* questions) {
    const std::string ours = absl::StrCat("Stores/", count);
    const std::string theirs = absl::StrCat("EtcdClients/", count);
    Register(ours, [=, this](benchmark::State& state) { return OrError(RunStores(count, state)); });
    Register(theirs, [=, this](benchmark::State& state) {
      return OrError(MeasureLoad(count, state, [this](int thread, int64_t) {
        return logs_[static_cast<size_t>(thread)]->Append(1, kRecordBytes);
      }));
    });
    const std::string who = absl::StrCat(count, count == 1 ? " store" : " stores", " on one etcd");
    const std::string peer = absl::StrCat("etcd, ", count, count == 1 ? " client" : " clients");
    questions->push_back({"commits, " + who, "/s", ours, peer, theirs});
    questions->push_back({"median commit latency, " + who, "ms", ours, peer, theirs, "p50"});
    questions->push_back({"p99 commit latency, " + who, "ms", ours, peer, theirs, "p99"});
    questions->push_back({"etcd space per commit, " + who, "B", ours, peer, theirs, "bytes"});
  }

  static LoadResult OrError(const absl::StatusOr<LoadResult>& result) {
    return result.ok() ? *result : LoadResult{.status = result.status()};
  }

  absl::StatusOr<LoadResult> RunStores(int count, benchmark::State& state) {
    std::vector<BenchedStore> stores(static_cast<size_t>(count));
    REPOTXN_RETURN_IF_ERROR(
        OnAll(stores, [this](BenchedStore& store) { return store.Start(etcd_->endpoints()); }));
    const Work commit = [&stores](int thread, int64_t number) {
      return stores[static_cast<size_t>(thread)].Commit(number);
    };
    REPOTXN_ASSIGN_OR_RETURN(LoadResult result, MeasureLoad(count, state, commit));
    for (BenchedStore& store : stores) REPOTXN_RETURN_IF_ERROR(store.nodes().AwaitAlike());
    if (count == kStoresMax) {
      // The full length covers one round of each node's slowest periodic work.
      const absl::Duration length = Length(5, 1);
      REPOTXN_ASSIGN_OR_RETURN(const double before, CountRequests());
      absl::SleepFor(length);
      REPOTXN_ASSIGN_OR_RETURN(const double after, CountRequests());
      state.counters["idle_requests"] = (after - before) / absl::ToDoubleSeconds(length) / count;
    }
    REPOTXN_RETURN_IF_ERROR(
        OnAll(stores, [](BenchedStore& store) { return store.nodes().Stop(); }));
    return result;
  }

  absl::StatusOr<int64_t> UsedBytes() {
    absl::SleepFor(kBackendDelay);
    REPOTXN_ASSIGN_OR_RETURN(const cluster::SpaceUse space, sequencer_->Space());
    return space.used_bytes;
  }

  absl::StatusOr<LoadResult> MeasureLoad(int threads, benchmark::State& state, const Work& work) {
    REPOTXN_RETURN_IF_ERROR(WarmUp(threads, work));
    REPOTXN_ASSIGN_OR_RETURN(const int64_t bytes_before, UsedBytes());
    std::vector<std::vector<double>> times(static_cast<size_t>(threads));
    LoadResult result = RunLoad(threads, Length(2.5, 0.7), [&](int thread, int64_t number) {
      const absl::Time start = absl::Now();
      absl::Status status = work(thread, number);
      times[static_cast<size_t>(thread)].push_back(absl::ToDoubleMilliseconds(absl::Now() - start));
      return status;
    });
    REPOTXN_RETURN_IF_ERROR(result.status);
    REPOTXN_ASSIGN_OR_RETURN(const int64_t bytes_after, UsedBytes());
    std::vector<double> all;
    for (const std::vector<double>& some : times) all.insert(all.end(), some.begin(), some.end());
    if (all.empty()) return absl::DeadlineExceededError("nothing was committed in time");
    std::sort(all.begin(), all.end());
    state.counters["p50"] = all[all.size() / 2];
    state.counters["p99"] = all[all.size() * 99 / 100];
    state.counters["bytes"] =
        static_cast<double>(bytes_after - bytes_before) / static_cast<double>(all.size());
    return result;
  }

  // The gRPC messages that all members have received, including those on streams.
  absl::StatusOr<double> CountRequests() {
    double total = 0;
    for (const std::string& endpoint : etcd_->endpoints()) {
      REPOTXN_ASSIGN_OR_RETURN(const http::Url url, http::ParseUrl("http://" + endpoint));
      REPOTXN_ASSIGN_OR_RETURN(const auto response,
                               http::Client(url, {}).Send({.target = "/metrics"}));
      for (const absl::string_view line : absl::StrSplit(response.body, '\n')) {
        double count = 0;
        if (absl::StartsWith(line, "grpc_server_msg_received_total{") &&
            absl::SimpleAtod(line.substr(line.rfind(' ') + 1), &count)) {
          total += count;
        }
      }
    }
    return total;
  }

  std::unique_ptr<testing::EtcdCluster> etcd_;
  std::unique_ptr<cluster::EtcdSequencer> sequencer_;
  std::vector<std::unique_ptr<EtcdLog>> logs_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::StoresBench>(argc, argv);
}
