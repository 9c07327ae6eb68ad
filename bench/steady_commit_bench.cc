// How many durable single-ref commits a second does one committer make, for half a minute on end?
//
// Not a burst: the background writes the repositories meanwhile, the clock stops only when all of
// it is there, and how far it was behind is told (committers.h).
#include <memory>

#include "bench/support/committers.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

class SteadyCommitBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    store_ =
        std::make_unique<StoreCommitters>(&history_, Directory("store"), StoreCommitters::Shape{});
    raw_ = std::make_unique<RawCommitters>(Directory("raw"), 1);
    git_ = std::make_unique<GitCommitters>(&history_, Directory("git.git"), 1);
    Register("SteadyCommit", [&](auto& state) { return store_->Measure(Length(30, 1), state); });
    Register("RawAppend", [&](auto& state) { return raw_->Measure(Length(10, 0.4), state); });
    Register("GitUpdateRef", [&](auto&) { return git_->Measure(Length(10, 0.4)); });
    durable_git_ = std::make_unique<GitCommitters>(&history_, Directory("durable.git"), 1,
                                                   GitCommitters::Synced::kWhatACrashNeeds);
    Register("DurableGitUpdateRef", [&](auto&) { return durable_git_->Measure(Length(10, 0.4)); });
    const std::string text = "sustained durable single-ref commits, 1 committer";
    return std::vector<Question>{
        {text, "/s", "SteadyCommit", "raw 4 KiB append + fdatasync", "RawAppend"},
        {text, "/s", "SteadyCommit", "git update-ref --stdin, refs synced", "GitUpdateRef"},
        {text, "/s", "SteadyCommit", "the same, and the directory that holds them", "DurableGitUpdateRef"},
        {text + ": not yet in the repository at the end", "entries", "SteadyCommit", "", "",
         "lag_entries"}};
  }

 private:
  History history_;
  std::unique_ptr<StoreCommitters> store_;
  std::unique_ptr<RawCommitters> raw_;
  std::unique_ptr<GitCommitters> git_, durable_git_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::SteadyCommitBench>(argc, argv);
}
