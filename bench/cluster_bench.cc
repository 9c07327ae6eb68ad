// What does a commit cost when three nodes have the store: one committer, 64 at once, and a file of
// 4 MiB that travels as payload? And what does a read on a follower pay for catching up first?
//
// Beside them etcd itself, in the same rounds: the same three members, the same client and entries
// of the same size, each transaction comparing one value and putting so many entries as a group of
// ours may hold. A further row puts the whole group into one value, which saves etcd the work for
// each key. Packs and files never go that way in life, since etcd takes 1.5 MiB at once.
//
// Nodes, etcd and committers share this machine's processors. Without etcd the program says so, and
// asks nothing.
#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/async_load.h"
#include "bench/support/committers.h"
#include "bench/support/etcd_log.h"
#include "bench/support/git_peer.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "bench/support/three_nodes.h"
#include "cluster/etcd/etcd_sequencer.h"
#include "objects/git_child.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"
#include "txn/object_staging.h"

namespace repotxn::bench {
namespace {

constexpr int kMany = 64;
constexpr size_t kFileBytes = 4 << 20;
constexpr size_t kPieceBytes = 1 << 20;  // what etcd takes at once
constexpr int kFilesARound = 20;         // etcd keeps all of them
constexpr int kPieces = kFileBytes / kPieceBytes;

class ClusterBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    auto nodes = ThreeNodes::Start(options().directory);
    if (absl::IsNotFound(nodes.status())) {
      std::printf("no etcd on this machine: what three nodes cost is not measured\n");
      return std::vector<Question>();
    }
    REPOTXN_RETURN_IF_ERROR(nodes.status());
    nodes_ = *std::move(nodes);
    cluster::EtcdOptions etcd;
    etcd.endpoints = nodes_->etcd_endpoints();
    for (int i = 0; i < kPieces; ++i) {
      REPOTXN_ASSIGN_OR_RETURN(auto sequencer, cluster::EtcdSequencer::Create(etcd));
      logs_.push_back(std::make_unique<EtcdLog>(std::move(sequencer), absl::StrCat("/bench/", i, "/")));
    }
    REPOTXN_RETURN_IF_ERROR(MakeHistoryOnAllNodes());
    AddCommits(1, "one committer");
    AddCommits(kMany, absl::StrCat(kMany, " committers"));
    AddFiles();
    for (const int readers : {1, kMany}) AddFollowerReads(readers);
    return std::move(questions_);
  }
  absl::Status Finish() override {
    if (nodes_ == nullptr) return absl::OkStatus();
    REPOTXN_RETURN_IF_ERROR(nodes_->AwaitAlike());
    return nodes_->Stop();
  }

 private:
  txn::Store& store() { return nodes_->owner(); }

  // A repository with the commits that refs are set to.
  absl::Status MakeHistoryOnAllNodes() {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    REPOTXN_ASSIGN_OR_RETURN(
        const std::string pack,
        RunGit({"--git-dir=" + history_.directory, "pack-objects", "-q", "--revs", "--stdout"},
               "main\n"));
    REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse("bench"));
    txn::RunOptions run;
    run.begin.transaction_id = store().NewTransactionId();
    REPOTXN_ASSIGN_OR_RETURN(const auto staging, store().StageObjects(run.begin.transaction_id,
                                                                      path, ObjectFormat::kSha1));
    REPOTXN_RETURN_IF_ERROR(staging->IndexPack(objects::TextSource(pack), {}));
    return store()
        .Run(run,
             [&](txn::Transaction& txn) -> absl::Status {
               REPOTXN_ASSIGN_OR_RETURN(id_, txn.CreateRepository(path, {}));
               return txn.AddPack(id_, staging);
             })
        .status;
  }

  void AddCommits(int committers, const std::string& who) {
    const std::string n = absl::StrCat("/committers:", committers);
    Register("ReplicatedCommit" + n, [=, this](auto&) {
      return Settled(RunLoad(committers, Length(4, 0.7), [this](int thread, int64_t number) {
        const refs::RefUpdate update = UpdateOf(thread, number);
        return store()
            .Run({}, [&](txn::Transaction& txn) { return txn.UpdateRef(id_, update); })
            .status;
      }));
    });
    Register("ReplicatedAsyncCommit" + n, [=, this](auto&) {
      return Settled(RunAsyncLoad(committers, Length(4, 0.7), [this](int lane, int64_t number, Done done) {
        UpdateRefAsync(store(), id_, UpdateOf(lane, number), std::move(done));
      }));
    });
    Register("EtcdTransaction" + n, [=, this](auto&) { return AppendGroups(committers, 1); });
    const std::string peer =
        absl::StrCat("etcd, transactions of ", committers, committers == 1 ? " entry" : " entries");
    questions_.push_back({absl::StrCat("commits on three nodes, ", who), "/s", "ReplicatedCommit" + n, peer,
                          "EtcdTransaction" + n});
    questions_.push_back({absl::StrCat("asynchronous commits on three nodes, ", committers, " in flight"), "/s",
                          "ReplicatedAsyncCommit" + n, peer, "EtcdTransaction" + n});
    if (committers == 1) return;
    Register("EtcdOneValue" + n, [=, this](auto&) { return AppendGroups(1, committers); });
    questions_.push_back({absl::StrCat("commits on three nodes, ", who), "/s", "ReplicatedCommit" + n,
                          absl::StrCat("etcd, ", committers, " entries in one value"), "EtcdOneValue" + n});
  }
  LoadResult AppendGroups(int keys, int entries_a_key) {
    LoadResult result = RunLoad(1, Length(4, 0.7), [=, this](int, int64_t) {
      return logs_.front()->Append(keys, static_cast<size_t>(entries_a_key) * kRecordBytes);
    });
    result.done *= int64_t{keys} * entries_a_key;
    return result;
  }
  refs::RefUpdate UpdateOf(int committer, int64_t number) const {
    return {.name = refs::RefName::Literal(absl::StrCat("refs/heads/c", committer)),
            .value = refs::RefValue::Object(history_.commits[static_cast<size_t>(number) % history_.commits.size()])};
  }
  // Adds the time until the owner has a checkpoint and the followers have every entry.
  LoadResult Settled(LoadResult result) {
    AddTo(&result, [this] { return store().Checkpoint(); });
    AddTo(&result, [this] { return nodes_->AwaitAlike(); });
    return result;
  }
  void AddFiles() {
    Register("ReplicatedFile", [this](auto&) {
      return RunLoad(
          1, absl::InfiniteDuration(),
          [this](int, int64_t) {
            txn::FileValue file{.content = absl::StrCat(++files_, " ")};
            file.content.resize(kFileBytes, 'x');
            return store()
                .Run({},
                     [&](txn::Transaction& txn) { return txn.PutFile(id_, "info/bench", file); })
                .status;
          },
          FilesOfRound());
    });
    Register("EtcdPieces", [this](auto&) {
      return RunLoad(
          1, absl::InfiniteDuration(),
          [this](int, int64_t) {
            // The pieces need no order, so etcd can replicate and sync them together.
            const Work put = [this](int thread, int64_t) {
              return logs_[static_cast<size_t>(thread)]->Append(1, kPieceBytes);
            };
            return RunLoad(kPieces, absl::InfiniteDuration(), put, kPieces).status;
          },
          FilesOfRound());
    });
    questions_.push_back({"commits of a file of 4 MiB on three nodes", "/s", "ReplicatedFile",
                          "etcd, the same in parallel pieces of 1 MiB", "EtcdPieces"});
  }

  void AddFollowerReads(int readers) {
    const std::string n = absl::StrCat("/readers:", readers);
    for (const bool is_stale : {false, true}) {
      Register((is_stale ? "StaleFollowerRead" : "FollowerRead") + n, [=, this](auto&) {
        txn::BeginOptions begin;
        begin.access = txn::Access::kReadOnly;
        begin.allows_stale_reads = is_stale;
        return RunLoad(readers, Length(2, 0.5), [&](int, int64_t) -> absl::Status {
          REPOTXN_ASSIGN_OR_RETURN(const auto reader, nodes_->follower().Begin(begin));
          return reader->ReadRef(id_, refs::RefName::Head()).status();
        });
      });
    }
    questions_.push_back({absl::StrCat("reads of a ref on a follower, ", readers, " at once"), "/s", "FollowerRead" + n,
                          "with allows_stale_reads", "StaleFollowerRead" + n});
  }

  int64_t FilesOfRound() const { return options().quick ? kFilesARound / 3 : kFilesARound; }

  std::unique_ptr<ThreeNodes> nodes_;
  std::vector<std::unique_ptr<EtcdLog>> logs_;
  History history_;
  RepositoryId id_;
  int64_t files_ = 0;
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ClusterBench>(argc, argv);
}
