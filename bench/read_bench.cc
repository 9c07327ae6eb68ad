// What does it cost to begin a transaction and read one ref in it, beside opening and reading the
// file of a loose ref?
//
// "Materialized": the ref stands in the repository. "Fresh": its newest version is only in the
// overlay, because nothing materializes; a reader does not wait for it.
#include <benchmark/benchmark.h>
#include <fcntl.h>
#include <unistd.h>

#include <memory>
#include <string>

#include "bench/support/bench_store.h"
#include "bench/support/program.h"
#include "refs/ref_name.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr char kMaterialized[] = "refs/heads/materialized";
constexpr char kFresh[] = "refs/heads/fresh";

void BeginAndRead(benchmark::State& state, BenchStore& store, const char* name) {
  const refs::RefName ref = refs::RefName::Literal(name);
  txn::BeginOptions options;
  options.access = txn::Access::kReadOnly;
  for (auto _ : state) {
    auto transaction = store->Begin(options);
    const auto value =
        transaction.ok() ? (*transaction)->ReadRef(store.id(0), ref) : transaction.status();
    if (!value.ok() || value->is_absent()) return state.SkipWithError("the ref cannot be read");
  }
}

void ReadFile(benchmark::State& state, const std::string& path) {
  char buffer[64];
  for (auto _ : state) {
    const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    const ssize_t n = read(fd, buffer, sizeof(buffer));
    close(fd);
    if (n <= 0) return state.SkipWithError("the file cannot be read");
  }
}

class ReadBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 2));
    txn::StoreOptions options;
    options.background_thread = false;
    REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(&history_, Directory("store"), 1, options));
    REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, kMaterialized, store_->Commit(0)));
    REPOTXN_RETURN_IF_ERROR(store_->store().Materialize());
    REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, kFresh, store_->Commit(1)));
    benchmark::RegisterBenchmark("BeginAndReadMaterialized", [this](benchmark::State& state) {
      BeginAndRead(state, *store_, kMaterialized);
    });
    benchmark::RegisterBenchmark("BeginAndReadFresh", [this](benchmark::State& state) {
      BeginAndRead(state, *store_, kFresh);
    });
    const std::string file = store_->Directory(0) + "/" + kMaterialized;
    benchmark::RegisterBenchmark("ReadRefFile",
                                 [file](benchmark::State& state) { ReadFile(state, file); });
    return std::vector<Question>{
        {"begin and read one ref, materialized", "us", "BeginAndReadMaterialized",
         "open, read and close its file", "ReadRefFile", kMicroseconds},
        {"begin and read one ref, not yet materialized", "us", "BeginAndReadFresh",
         "open, read and close a ref's file", "ReadRefFile", kMicroseconds}};
  }
  absl::Status Finish() override { return store_->Close(); }

 private:
  History history_;
  std::unique_ptr<BenchStore> store_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ReadBench>(argc, argv);
}
