// How many times a second do 64 writers move one ref on, each from what is there, beside one writer
// that has it for himself?
//
// Each writer reads the ref and sets it to another value in Store::Run, which plays him again when
// he lost. One who runs out of retries begins anew, and is counted. Counters tell how often that
// was, how many commits the writer with the fewest and the one with the most made, and how many
// bodies were played for nothing.
#include <atomic>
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

namespace repotxn::bench {
namespace {

constexpr int kWriters = 64;

class HotRefBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(&history_, Directory("store"), 1));
    REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, hot_.view(), store_->Commit(0)));
    Register("HotRef/writers:1", [this](auto& state) { return Measure(1, state); });
    const std::string many = absl::StrCat("HotRef/writers:", kWriters);
    Register(many, [this](auto& state) { return Measure(kWriters, state); });
    const std::string text = absl::StrCat("commits to one hot ref, ", kWriters, " writers");
    return std::vector<Question>{
        {text, "/s", many, "one writer", "HotRef/writers:1"},
        {text + ", the writer with the fewest", "", many, "the one with the most", many, "fewest",
         "most"},
        {text + ", bodies played again a commit", "", many, "", "", "retries_a_commit"},
        {text + ", times a writer ran out of retries", "", many, "", "", "gave_up"}};
  }
  absl::Status Finish() override { return store_->Close(); }

 private:
  // From what is there to the next commit of the history.
  absl::Status MoveOn(txn::Transaction& txn, int64_t number) const {
    REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue before, txn.ReadRef(store_->id(0), hot_));
    refs::RefValue after = refs::RefValue::Object(store_->Commit(number));
    if (after.SameAs(before)) after = refs::RefValue::Object(store_->Commit(number + 1));
    return txn.UpdateRef(store_->id(0), {.name = hot_, .expected = before, .value = after});
  }
  LoadResult Measure(int writers, benchmark::State& state) {
    std::atomic<int64_t> gave_up{0};
    const int64_t retries = store_->store().Metrics().retries;
    const LoadResult result = RunLoad(writers, Length(5, 0.7), [&](int, int64_t) -> absl::Status {
      while (true) {
        const txn::CommitResult done =
            store_->store().Run({}, [&](txn::Transaction& txn) { return MoveOn(txn, ++number_); });
        if (!absl::IsAborted(done.status)) return done.status;
        ++gave_up;
      }
    });
    state.counters["fewest"] = static_cast<double>(result.fewest);
    state.counters["most"] = static_cast<double>(result.most);
    state.counters["gave_up"] = static_cast<double>(gave_up);
    state.counters["retries_a_commit"] =
        static_cast<double>(store_->store().Metrics().retries - retries) /
        static_cast<double>(std::max<int64_t>(result.done, 1));
    return result;
  }

  const refs::RefName hot_ = refs::RefName::Literal("refs/heads/hot");
  History history_;
  std::unique_ptr<BenchStore> store_;
  std::atomic<int64_t> number_{0};
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::HotRefBench>(argc, argv);
}
