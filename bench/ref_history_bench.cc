// What does the ref history cost? Single-ref commits a second with it, beside the same without it.
//
// The clock stops after a checkpoint, so writing the history's rows is included. The asynchronous
// loads are limited by the processor rather than the disk, and show the cost most clearly.
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/async_load.h"
#include "bench/bench_store.h"
#include "bench/load.h"
#include "bench/program.h"
#include "storage/status_macros.h"
#include "txn/ref_history.h"

namespace repotxn::bench {
namespace {

struct HistoryLoad {
  const char* name;
  const char* text;
  int committers;
  int repositories;
  bool is_async;
};
constexpr HistoryLoad kHistoryLoads[] = {
    {"Threads", "16 committers in one repository", 16, 1, false},
    {"Async", "256 in flight in one repository", 256, 1, true},
    {"AsyncSpread", "256 in flight in 64 repositories", 256, 64, true},
};

class RefHistoryBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    std::vector<Question> questions;
    for (const HistoryLoad& load : kHistoryLoads) {
      const std::string on = absl::StrCat(load.name, "On"), off = absl::StrCat(load.name, "Off");
      REPOTXN_RETURN_IF_ERROR(Add(on, load, /*has_history=*/true));
      REPOTXN_RETURN_IF_ERROR(Add(off, load, /*has_history=*/false));
      questions.push_back({absl::StrCat("commits with ref history, ", load.text), "/s", on,
                           "the same without", off});
    }
    return questions;
  }

 private:
  absl::Status Add(const std::string& name, const HistoryLoad& load, bool has_history) {
    txn::StoreOptions options;
    if (!has_history) options.ref_history_retention = absl::ZeroDuration();
    REPOTXN_ASSIGN_OR_RETURN(
        const std::shared_ptr<BenchStore> store,
        BenchStore::Make(&history_, Directory(name), load.repositories, options));
    Register(name, [this, store, load, has_history](benchmark::State&) {
      if (absl::Status opened = store->Open(); !opened.ok()) return LoadResult{.status = opened};
      LoadResult result = Commit(*store, load, absl::Milliseconds(100));  // to warm up
      if (result.status.ok()) result = Commit(*store, load, Length(1, 0.2));
      if (has_history) result.status.Update(CheckRecorded(*store));
      result.status.Update(store->Close());
      return result;
    });
    return store->Close();
  }

  static LoadResult Commit(BenchStore& store, const HistoryLoad& load, absl::Duration duration) {
    const auto name = [](int committer) { return absl::StrCat("refs/heads/c", committer); };
    const auto start = [&](int lane, int64_t number, Done done) {
      UpdateRefAsync(store.store(), store.id(lane),
                     {.name = refs::RefName::Literal(name(lane)),
                      .value = refs::RefValue::Object(store.Commit(number))},
                     std::move(done));
    };
    const auto commit = [&](int thread, int64_t number) {
      return store.SetRef(thread, name(thread), store.Commit(number));
    };
    LoadResult result = load.is_async ? RunAsyncLoad(load.committers, duration, start)
                                      : RunLoad(load.committers, duration, commit);
    AddTo(&result, [&] { return store->Checkpoint(); });
    return result;
  }

  static absl::Status CheckRecorded(BenchStore& store) {
    REPOTXN_ASSIGN_OR_RETURN(const txn::RefLogPage page,
                             store->ref_history()->Log(store.id(0), {.limit = 1}));
    return page.next ? absl::OkStatus() : absl::InternalError("the commits were not recorded");
  }

  History history_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::RefHistoryBench>(argc, argv);
}
