// How many durable single-ref commits a second, by 1 to 256 committers, in one partition and in 64?
//
// Beside them, in the same rounds on the same file system, the least that a log can cost, Git, and
// a general store of keys (committers.h, rocks_peer.h). Short measurements of many shapes; how it
// goes on is asked by the steady_ programs.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/committers.h"
#include "bench/support/program.h"
#include "bench/support/rocks_peer.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr int kPartitions = 64;

class RocksCommitters {
 public:
  using Write = absl::Status (RocksPeer::*)(const std::string&, const ObjectId&);
  RocksCommitters(const History* history, std::string directory, int committers, Write write)
      : history_(history),
        directory_(std::move(directory)),
        committers_(committers),
        write_(write) {}

  LoadResult Measure(absl::Duration duration) {
    auto peer = RocksPeer::Open(directory_);
    if (!peer.ok()) return {.status = peer.status()};
    const auto write = [&](int thread, int64_t number) {
      const size_t commit = static_cast<size_t>(number) % history_->commits.size();
      return ((**peer).*write_)(absl::StrCat("refs/heads/c", thread), history_->commits[commit]);
    };
    if (absl::Status warm = WarmUp(committers_, write); !warm.ok()) return {.status = warm};
    return RunLoad(committers_, duration, write);
  }

 private:
  const History* const history_;
  const std::string directory_;
  const int committers_;
  const Write write_;
};

class CommitBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    const std::vector<int> all = {1, 4, 16, 64, 256};
    const std::vector<int> few = {1, 64};
    for (const int committers : options().quick ? few : all) {
      const std::string n = absl::StrCat("/committers:", committers);
      const std::string who =
          absl::StrCat(committers, committers == 1 ? " committer" : " committers");
      AddOurs(committers, n, who);
      AddPeers(committers, n, "durable single-ref commits, " + who);
    }
    return std::move(questions_);
  }

 private:
  void AddOurs(int committers, const std::string& n, const std::string& who) {
    const std::string one = "DurableSingleRefCommit" + n;
    const std::string many = absl::StrCat(one, "/partitions:", kPartitions);
    AddStore(one, {.committers = committers});
    AddStore(many, {.committers = committers, .partitions = kPartitions});
    const std::string async = "AsyncSingleRefCommit" + n;
    AddStore(async, {.committers = committers, .is_async = true});
    const std::string text = absl::StrCat("asynchronous commits, ", committers, " in flight");
    questions_.push_back({text, "/s", async,
                          "RocksDB, OptimisticTransactionDB, synced, a thread for each",
                          "RocksTransaction" + n});
    questions_.push_back(
        {absl::StrCat("durable single-ref commits, ", who, ", ", kPartitions, " partitions"), "/s",
         many, "the same in one partition", one});
    questions_.push_back(
        {"time that a commit holds its partition, " + who, "ns", one, "", "", "section_ns"});
  }
  void AddStore(const std::string& name, const StoreCommitters::Shape& shape) {
    auto store = std::make_shared<StoreCommitters>(
        &history_,
        Directory(absl::StrCat(shape.is_async ? "async-" : "store-", shape.committers, "-",
                               shape.partitions)),
        shape);
    Register(name, [=, this](auto& state) { return store->Measure(Length(2, 0.35), state); });
  }
  void AddPeers(int committers, const std::string& n, const std::string& text) {
    const std::string ours = "DurableSingleRefCommit" + n;
    const auto ask = [&](const std::string& peer, const std::string& benchmark) {
      questions_.push_back({text, "/s", ours, peer, benchmark});
    };
    const std::string raw_name = (committers == 1 ? "RawAppend" : "RawGroupCommit") + n;
    auto raw =
        std::make_shared<RawCommitters>(Directory(absl::StrCat("raw-", committers)), committers);
    Register(raw_name, [=, this](auto& state) { return raw->Measure(Length(1.5, 0.35), state); });
    ask(committers == 1 ? "raw 4 KiB append + fdatasync" : "raw group commit", raw_name);

    auto git = std::make_shared<GitCommitters>(
        &history_, Directory(absl::StrCat("git-", committers, ".git")), committers);
    Register("GitUpdateRef" + n, [=, this](auto&) { return git->Measure(Length(1.5, 0.35)); });
    ask("git update-ref --stdin, refs synced", "GitUpdateRef" + n);

    AddRocks("RocksPut" + n, absl::StrCat("put-", committers), committers, &RocksPeer::Put);
    ask("RocksDB, synced put", "RocksPut" + n);
    AddRocks("RocksTransaction" + n, absl::StrCat("transaction-", committers), committers,
             &RocksPeer::Transact);
    ask("RocksDB, OptimisticTransactionDB, synced", "RocksTransaction" + n);
  }
  void AddRocks(const std::string& name, const std::string& directory, int committers,
                RocksCommitters::Write write) {
    auto rocks =
        std::make_shared<RocksCommitters>(&history_, Directory(directory), committers, write);
    Register(name, [=, this](auto&) { return rocks->Measure(Length(1.5, 0.35)); });
  }

  History history_;
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::CommitBench>(argc, argv);
}
