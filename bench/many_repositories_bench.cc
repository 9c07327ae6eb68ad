// What do repositories that nobody uses cost the one that is used?
//
// One committer moves a branch of one repository on, in a store that has no other and in one with
// thousands. All were just made; before the first round commits go on until the store keeps only
// the one in memory. The crowd has nothing to do with the commits: what it costs is what the store
// does for each repository it knows.
//
// Peer: the store with one repository.
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "bench/support/bench_store.h"
#include "bench/support/git_peer.h"
#include "bench/support/heap.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr char kBranch[] = "refs/heads/main";

class ManyRepositoriesBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    txn::StoreOptions options;
    options.unused_repositories_kept = absl::Seconds(1);
    const double before = HeapBytes();
    REPOTXN_ASSIGN_OR_RETURN(alone_, BenchStore::Make(&history_, Directory("alone"), 1, options));
    REPOTXN_RETURN_IF_ERROR(CommitUntilOthersAreClosed(*alone_));
    const double with_one = HeapBytes();
    REPOTXN_ASSIGN_OR_RETURN(
        crowd_, BenchStore::Make(&history_, Directory("crowd"), repositories(), options));
    REPOTXN_RETURN_IF_ERROR(CommitUntilOthersAreClosed(*crowd_));
    const double store = with_one - before;  // what a store takes by itself
    const double bytes_each = (HeapBytes() - with_one - store) / repositories();
    Register("Alone", [this](auto&) { return Commits(*alone_); });
    Register("Crowd", [this, bytes_each](auto& state) {
      state.counters["heap_bytes_each"] = bytes_each;
      return Commits(*crowd_);
    });
    const std::string crowd = absl::StrCat(repositories(), " repositories that nobody uses");
    return std::vector<Question>{
        {"commits, 1 committer, beside " + crowd, "/s", "Crowd", "the same, beside none", "Alone"},
        {"heap, each of " + crowd, "B", "Crowd", "", "", "heap_bytes_each"}};
  }
  absl::Status Finish() override {
    REPOTXN_RETURN_IF_ERROR(alone_->Close());
    return crowd_->Close();
  }

 private:
  int repositories() const { return options().quick ? 2'000 : 20'000; }
  int64_t commits() const { return options().quick ? 2'000 : 10'000; }
  // At least commits() of them, so that both stores have done as much when their heaps are compared.
  absl::Status CommitUntilOthersAreClosed(BenchStore& store) const {
    const absl::Time deadline = absl::Now() + absl::Minutes(1);
    for (int64_t n = 0; n < commits() || store.store().Metrics().repositories != 1; ++n) {
      if (absl::Now() > deadline) {
        return absl::DeadlineExceededError("the store keeps repositories that nobody uses");
      }
      REPOTXN_RETURN_IF_ERROR(store.SetRef(0, kBranch, store.Commit(n)));
    }
    return absl::OkStatus();
  }
  LoadResult Commits(BenchStore& store) const {
    return RunLoad(1, Length(5, 0.3), [&](int, int64_t number) {
      return store.SetRef(0, kBranch, store.Commit(number));
    });
  }

  History history_;
  std::unique_ptr<BenchStore> alone_;
  std::unique_ptr<BenchStore> crowd_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ManyRepositoriesBench>(argc, argv);
}
