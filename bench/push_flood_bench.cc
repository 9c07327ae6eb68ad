// What do 100,000 pushes of one small commit each leave behind: how many packs at a time, and what
// does a directory for a Git child cost afterwards?
//
// The pushes (fewer where they take longer than four minutes) go straight into the store, by
// sixteen threads, before the first round: pack and ref as push_bench sends them, without HTTP.
// Meanwhile packs are counted. Snapshots (bench/support/snapshots.h) are taken of that repository and of
// one that got a single push. Afterwards stock Git must find all refs and pass `git fsck`.
#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "bench/support/bench_store.h"
#include "bench/support/load.h"
#include "bench/support/prepared_push.h"
#include "bench/support/program.h"
#include "bench/support/snapshots.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr int kPushers = 16;
constexpr int kPushesALook = 100;  // packs are counted once in so many pushes
constexpr int kPushed = 0;         // numbers of the repositories
constexpr int kUnpushed = 1;

class PushFloodBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 16));
    REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(&history_, Directory("store"), 2));
    for (const int repository : {kPushed, kUnpushed}) {
      REPOTXN_RETURN_IF_ERROR(Push(FirstPush(), repository));
    }
    REPOTXN_RETURN_IF_ERROR(PushMany());
    REPOTXN_RETURN_IF_ERROR(store_->store().Checkpoint());
    Register("Flood", [this](auto& state) {  // was there once, and is told each round
      state.counters["packs"] = most_packs_.load();
      return flood_;
    });
    RegisterSnapshots("pushed", store_.get(), kPushed);
    RegisterSnapshots("unpushed", store_.get(), kUnpushed);
    const std::string after = absl::StrCat("after ", pushes(), " pushes");
    return std::vector<Question>{
        {"write snapshot, " + after, "us", "WriteSnapshot/pushed", "the same, after one push",
         "WriteSnapshot/unpushed", kMicroseconds},
        {"read snapshot after a commit, " + after, "us", "ReadSnapshot/pushed",
         "the same, after one push", "ReadSnapshot/unpushed", kMicroseconds},
        {absl::StrCat("most packs at a time in ", pushes(), " pushes"), "packs", "Flood", "", "",
         "packs"},
        {absl::StrCat("pushes without HTTP, ", kPushers, " threads"), "/s", "Flood"}};
  }

  // Stock Git's word on the repository with the pushes.
  absl::Status Finish() override {
    REPOTXN_RETURN_IF_ERROR(store_->Close());
    const std::string git_dir = "--git-dir=" + store_->Directory(kPushed);
    REPOTXN_RETURN_IF_ERROR(RunGit({git_dir, "fsck", "--strict"}).status());
    REPOTXN_ASSIGN_OR_RETURN(const std::string listed,
                             RunGit({git_dir, "for-each-ref", "--format=;"}));
    const auto found = std::count(listed.begin(), listed.end(), ';');
    std::printf("%td refs, git fsck passes; %d packs at the end\n", found, CountPacks());
    // main, and the branch that the read snapshots move
    return found > pushes() ? absl::OkStatus() : absl::DataLossError("refs are missing");
  }

 private:
  int64_t pushes() const { return flood_.done; }

  absl::Status Push(const PreparedPush& push, int repository) {
    txn::RunOptions run;
    run.begin.transaction_id = store_->store().NewTransactionId();
    const auto path = *txn::RepositoryPath::Parse(absl::StrCat("bench/r", repository));
    REPOTXN_ASSIGN_OR_RETURN(auto staging, store_->store().StageObjects(run.begin.transaction_id,
                                                                        path, ObjectFormat::kSha1));
    const std::string pack = push.Pack();
    size_t at = 0;
    const auto source = [&](absl::Span<char> into) -> absl::StatusOr<size_t> {
      const size_t n = std::min(into.size(), pack.size() - at);
      std::memcpy(into.data(), pack.data() + at, n);
      at += n;
      return n;
    };
    REPOTXN_RETURN_IF_ERROR(staging->IndexPack(source, {}));
    REPOTXN_RETURN_IF_ERROR(staging->Seal());
    const refs::RefUpdate update{.name = refs::RefName::Literal(push.ref),
                                 .value = refs::RefValue::Object(push.commit)};
    const auto body = [&](txn::Transaction& txn) -> absl::Status {
      REPOTXN_RETURN_IF_ERROR(txn.AddPack(store_->id(repository), staging));
      return txn.UpdateRef(store_->id(repository), update);
    };
    return store_->store().Run(run, body).status;
  }
  absl::Status PushMany() {
    const ObjectId parent = FirstPush().commit;
    std::atomic<int64_t> taken{0};
    const auto push = [&](int, int64_t) {
      const int64_t number = ++taken;
      if (number % kPushesALook == 0) NotePacks();
      return Push(PushNumber(number, parent), kPushed);
    };
    flood_ = RunLoad(kPushers, absl::Minutes(4), push, options().quick ? 1'000 : 100'000);
    return flood_.status;
  }
  int CountPacks() const {
    int packs = 0;
    std::error_code gone;  // a pack that is removed while we look
    for (std::filesystem::directory_iterator
             entry(store_->Directory(kPushed) + "/objects/pack", gone),
         end;
         !gone && entry != end; entry.increment(gone)) {
      packs += absl::EndsWith(entry->path().string(), ".pack") ? 1 : 0;
    }
    return packs;
  }
  void NotePacks() {
    const int packs = CountPacks();
    int most = most_packs_.load();
    while (packs > most && !most_packs_.compare_exchange_weak(most, packs)) {
    }
  }

  History history_;
  std::unique_ptr<BenchStore> store_;
  std::atomic<int> most_packs_{0};
  LoadResult flood_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::PushFloodBench>(argc, argv);
}
