// What does a committed ref take in memory until it is written into its repository, and how many
// refs a second does the materializer write?
//
// Nothing works in the background, so that all the refs wait in the overlay; then the clock runs
// until they are in the files and a checkpoint has been taken. Two shapes: many new refs of one
// repository, in a store that is new each round, and one ref in each of many repositories.
//
// Memory is told twice: as the store counts it for its bounds, and as the heap has grown, conflict
// history and all. Peers: one transaction of `git update-ref --stdin` with refs synced, and files
// replaced by hand with one sync at the end.
#include <algorithm>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/bench_store.h"
#include "bench/support/disk.h"
#include "bench/support/git_peer.h"
#include "bench/support/heap.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

namespace fs = std::filesystem;

constexpr int kRefsATransaction = 50;  // fewer than are written straight to packed-refs
constexpr int kGitRefs = 500;

class OverlayBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    REPOTXN_ASSIGN_OR_RETURN(
        many_, BenchStore::Make(&history_, Directory("many"), repositories(), Quiet()));
    REPOTXN_RETURN_IF_ERROR(MakeRepository(history_, Directory("git.git")));
    REPOTXN_ASSIGN_OR_RETURN(git_, UpdateRefSession::Start(Directory("git.git")));
    fs::create_directories(Directory("files"));
    Register("MaterializeOneRepository", [this](auto& state) { return NewRefs(state); });
    Register("GitUpdateRefs", [this](auto&) { return GitRefs(); });
    Register("MaterializeManyRepositories", [this](auto&) { return OneRefEach(); });
    Register("ReplaceFiles", [this](auto&) { return Files(); });
    const std::string one = absl::StrCat(refs(), " new refs of one repository");
    const std::string many = absl::StrCat("one ref in each of ", repositories(), " repositories");
    return std::vector<Question>{
        {"refs materialized, " + one, "/s", "MaterializeOneRepository",
         "git update-ref --stdin, one transaction, refs synced", "GitUpdateRefs"},
        {"refs materialized, " + many, "/s", "MaterializeManyRepositories",
         "files written and renamed, one sync", "ReplaceFiles"},
        {"overlay, a ref that is not materialized, as it counts itself", "B",
         "MaterializeOneRepository", "", "", "overlay_bytes_a_ref"},
        {"heap, a ref that is not materialized, history and all", "B", "MaterializeOneRepository",
         "", "", "heap_bytes_a_ref"}};
  }
  absl::Status Finish() override { return many_->Close(); }

 private:
  int refs() const { return options().quick ? 10'000 : 100'000; }
  int repositories() const { return options().quick ? 100 : 1'000; }
  static txn::StoreOptions Quiet() {
    txn::StoreOptions options;
    options.background_thread = false;
    return options;
  }
  // As the background does it, and a checkpoint.
  static absl::Status WriteAll(txn::Store& store) {
    REPOTXN_RETURN_IF_ERROR(store.RunBackgroundWork());
    return store.Checkpoint();
  }
  // Sets `name_of(i)` of `repository_of(i)` for i in [first, last) in one transaction.
  template <typename RepositoryOf, typename NameOf>
  absl::Status SetRefs(BenchStore& store, int first, int last, RepositoryOf repository_of,
                       NameOf name_of) const {
    return store.store()
        .Run({},
             [&](txn::Transaction& txn) -> absl::Status {
               for (int i = first; i < last; ++i) {
                 REPOTXN_RETURN_IF_ERROR(
                     txn.UpdateRef(store.id(repository_of(i)),
                                   {.name = refs::RefName::Literal(name_of(i)),
                                    .value = refs::RefValue::Object(store.Commit(i + round_))}));
               }
               return absl::OkStatus();
             })
        .status;
  }

  LoadResult NewRefs(benchmark::State& state) {
    const std::string root = Directory("one");
    auto store = BenchStore::Make(&history_, root, 1, Quiet());
    if (!store.ok()) return {.status = store.status()};
    const double heap = HeapBytes();
    LoadResult result{.done = refs()};
    for (int i = 0; i < refs() && result.status.ok(); i += kRefsATransaction) {
      result.status = SetRefs(
          **store, i, i + kRefsATransaction, [](int) { return 0; },
          [](int n) { return absl::StrCat("refs/heads/feature/", n); });
    }
    const auto each = [&](double bytes) { return bytes / refs(); };
    state.counters["heap_bytes_a_ref"] = each(HeapBytes() - heap);
    state.counters["overlay_bytes_a_ref"] =
        each(static_cast<double>((*store)->store().Metrics().overlay_bytes));
    AddTo(&result, [&] { return WriteAll((*store)->store()); });
    if (result.status.ok()) result.status = (*store)->Close();
    fs::remove_all(root);
    return result;
  }
  LoadResult OneRefEach() {
    ++round_;
    LoadResult result{.done = repositories()};
    for (int i = 0; i < repositories() && result.status.ok(); i += kRefsATransaction) {
      result.status = SetRefs(
          *many_, i, std::min(i + kRefsATransaction, repositories()), [](int n) { return n; },
          [](int) { return "refs/heads/main"; });
    }
    AddTo(&result, [&] { return WriteAll(many_->store()); });
    return result;
  }

  LoadResult GitRefs() {
    std::vector<std::string> names;
    for (int i = 0; i < kGitRefs; ++i) {
      names.push_back(absl::StrCat("refs/heads/", round_, "/", i));
    }
    LoadResult result{.done = kGitRefs};
    AddTo(&result, [&] { return git_->Set(names, history_.commits.front()); });
    return result;
  }
  LoadResult Files() {
    LoadResult result{.done = repositories()};
    AddTo(&result, [&] {
      absl::Status status;
      for (int i = 0; i < repositories(); ++i) {
        status.Update(ReplaceFile(Directory("files"), absl::StrCat(i),
                                  history_.commits.front().ToHex() + "\n", /*sync=*/false));
      }
      status.Update(SyncFileSystem(Directory("files")));
      return status;
    });
    return result;
  }

  History history_;
  std::unique_ptr<BenchStore> many_;
  std::unique_ptr<UpdateRefSession> git_;
  int round_ = 0;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::OverlayBench>(argc, argv);
}
