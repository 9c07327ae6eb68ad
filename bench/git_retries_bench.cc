// What does a transaction that runs Git pay for counting the whole repository as read?
//
// It asks Git for the tip of one branch and sets a ref to that, while 16 threads commit to other
// branches of the repository. Its peer does the same with ReadTracking::kCommand, and reads that
// branch through the transaction.
#include <algorithm>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/bench_store.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"
#include "txn/git_operations.h"

namespace repotxn::bench {
namespace {

constexpr int kPushers = 16;

class GitRetriesBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(&history_, Directory("store"), 1));
    REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, input_.view(), store_->Commit(0)));
    Register("Whole",
             [this](auto& state) { return Measure(txn::ReadTracking::kWholeRepository, state); });
    Register("Command",
             [this](auto& state) { return Measure(txn::ReadTracking::kCommand, state); });
    const std::string text = absl::StrCat("commits with RunGit beside ", kPushers, " pushers");
    const std::string peer = "with kCommand";
    return std::vector<Question>{
        {text, "/s", "Whole", peer, "Command"},
        {text + ", attempts for each", "", "Whole", peer, "Command", "attempts", "attempts"},
        {text + ", times it ran out of retries", "", "Whole", "", "", "gave_up"},
        {text + ", the pushers' commits", "/s", "Whole", peer, "Command", "pushes", "pushes"}};
  }
  absl::Status Finish() override { return store_->Close(); }

 private:
  absl::Status Decide(txn::Transaction& txn, txn::ReadTracking tracking) {
    const RepositoryId& id = store_->id(0);
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue tip, txn.ReadRef(id, input_));
    txn::GitOptions git;
    git.tracking = tracking;
    REPOTXN_RETURN_IF_ERROR(txn::RunGit(txn, id, {"rev-parse", input_.text()}, git).status());
    const auto output = refs::RefName::Literal(absl::StrCat("refs/checked/", ++number_));
    return txn.UpdateRef(id, {.name = output, .value = tip});
  }

  LoadResult Measure(txn::ReadTracking tracking, benchmark::State& state) {
    const absl::Duration length = Length(5, 1);
    auto pushers = std::async(std::launch::async, [&] {
      return RunLoad(kPushers, length, [&](int thread, int64_t number) {
        return store_->SetRef(0, absl::StrCat("refs/heads/p", thread), store_->Commit(number));
      });
    });
    int64_t attempts = 0;
    int64_t gave_up = 0;
    LoadResult result = RunLoad(1, length, [&](int, int64_t) {
      const txn::CommitResult done =
          store_->store().Run({}, [&](txn::Transaction& txn) { return Decide(txn, tracking); });
      attempts += done.attempts;
      if (!absl::IsAborted(done.status)) return done.status;
      ++gave_up;
      return absl::OkStatus();
    });
    const LoadResult pushed = pushers.get();
    result.status.Update(pushed.status);
    result.done -= gave_up;
    state.counters["attempts"] =
        static_cast<double>(attempts) / static_cast<double>(std::max<int64_t>(result.done, 1));
    state.counters["gave_up"] = static_cast<double>(gave_up);
    state.counters["pushes"] =
        static_cast<double>(pushed.done) / absl::ToDoubleSeconds(pushed.elapsed);
    return result;
  }

  const refs::RefName input_ = refs::RefName::Literal("refs/heads/input");
  History history_;
  std::unique_ptr<BenchStore> store_;
  int64_t number_ = 0;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::GitRetriesBench>(argc, argv);
}
