// What does RunGit() add to a Git command that only reads? The peer is the same command in an
// ordinary repository. Each request of ours is a transaction of its own.
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "bench/support/bench_store.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"
#include "txn/git_operations.h"

namespace repotxn::bench {
namespace {

class RunGitBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    REPOTXN_ASSIGN_OR_RETURN(store_, BenchStore::Make(&history_, Directory("store"), 1));
    REPOTXN_RETURN_IF_ERROR(store_->SetRef(0, "refs/heads/main", history_.commits.back()));
    return std::vector{Add({"rev-parse", "main"}), Add({"log", "-20", "main"}),
                       Add({"diff", "main~10", "main"})};
  }
  absl::Status Finish() override { return store_->Close(); }

 private:
  Question Add(const std::vector<std::string>& command) {
    const std::string name = "RunGit/" + command[0], peer = "Git/" + command[0];
    std::vector<std::string> direct = command;
    direct.insert(direct.begin(), "--git-dir=" + history_.directory);
    Repeat(name, [this, command](int, int64_t) { return RunInStore(command); });
    Repeat(peer, [direct](int, int64_t) { return RunGit(direct).status(); });
    return {"RunGit: " + absl::StrJoin(command, " "), "/s", name, "git " + command[0], peer};
  }

  void Repeat(const std::string& name, const Work& work) {
    Register(name, [this, work](auto&) { return RunLoad(1, Length(1, 0.2), work); });
  }

  absl::Status RunInStore(const std::vector<std::string>& command) {
    txn::BeginOptions options;
    options.access = txn::Access::kReadOnly;
    REPOTXN_ASSIGN_OR_RETURN(const auto txn, store_->store().Begin(options));
    return txn::RunGit(*txn, store_->id(0), command).status();
  }

  History history_;
  std::unique_ptr<BenchStore> store_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::RunGitBench>(argc, argv);
}
