// What does the Go package cost? 64 goroutines (bench/go) beside 64 threads of C++, with the same
// durable single-ref commits, and one of each lists a large directory. scripts/bench builds the Go
// program next to this one.
#include <filesystem>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/committers.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"
#include "txn/repository_objects.h"

namespace repotxn::bench {
namespace {

constexpr int kCommitters = 64;

class GoBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    REPOTXN_RETURN_IF_ERROR(AddGo("Goroutines", history_, "-cancelable=false"));
    AddPeer("Threads", {.committers = kCommitters});
    REPOTXN_RETURN_IF_ERROR(AddGo("Cancelable", history_, "-cancelable=true"));
    AddPeer("Asynchronous", {.committers = kCommitters, .is_async = true});
    REPOTXN_ASSIGN_OR_RETURN(wide_, MakeHistoryOfFiles(Directory("wide.git"), 20'000, 16));
    REPOTXN_RETURN_IF_ERROR(AddGo("GoListing", wide_, "-list"));
    REPOTXN_ASSIGN_OR_RETURN(lister_, BenchStore::Make(&wide_, Directory("Listing"), 1));
    Register("Listing", [this](auto&) {
      return RunLoad(1, length(), [this](int, int64_t) { return List(); });
    });
    const std::string text = "durable single-ref commits, 64 goroutines";
    return std::vector<Question>{
        {text, "/s", "Goroutines", "C++, 64 threads", "Threads"},
        {text, "/s", "Goroutines", "C++, 64 asynchronous commits", "Asynchronous"},
        {text + ", cancelable context", "/s", "Cancelable", "C++, 64 threads", "Threads"},
        {"list 20,000 entries", "/s", "GoListing", "C++", "Listing"}};
  }
  absl::Status Finish() override { return lister_->Close(); }

 private:
  absl::Duration length() const { return Length(3, 0.5); }

  void AddPeer(const std::string& name, const StoreCommitters::Shape& shape) {
    auto peer = std::make_shared<StoreCommitters>(&history_, Directory(name), shape);
    Register(name, [peer, this](auto& state) { return peer->Measure(length(), state); });
  }

  absl::Status List() {
    txn::BeginOptions options;
    options.access = txn::Access::kReadOnly;
    REPOTXN_ASSIGN_OR_RETURN(const auto txn, lister_->store().Begin(options));
    REPOTXN_ASSIGN_OR_RETURN(auto* git, txn->Objects(lister_->id(0)));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tree,
                             git->Resolve(lister_->Commit(0).ToHex() + ":files"));
    return git->ReadTree(tree).status();
  }

  absl::Status AddGo(const std::string& name, const History& history, const std::string& flag) {
    Register(name, [name, &history, flag, this](auto&) {
      const absl::StatusOr<LoadResult> result = RunGo(Directory(name), history, flag);
      return result.value_or(LoadResult{.status = result.status()});
    });
    REPOTXN_ASSIGN_OR_RETURN(const auto store, BenchStore::Make(&history, Directory(name), 1));
    return store->Close();
  }

  absl::StatusOr<LoadResult> RunGo(const std::string& root, const History& history,
                                   const std::string& flag) const {
    storage::ChildOptions command = GitCommand({});
    command.argv = {std::filesystem::read_symlink("/proc/self/exe").replace_filename("go_load"),
                    flag, "-store=" + root, absl::StrCat("-goroutines=", kCommitters),
                    "-duration=" + absl::FormatDuration(length())};
    for (const ObjectId& commit : history.commits) command.argv.push_back(commit.ToHex());
    command.stderr_stream = storage::ChildStream::NewPipe();
    REPOTXN_ASSIGN_OR_RETURN(const auto child, storage::ChildProcess::Start(command));
    REPOTXN_ASSIGN_OR_RETURN(const auto output,
                             child->Communicate("", {}, length() + absl::Minutes(1)));
    REPOTXN_RETURN_IF_ERROR(CheckLogOfChild(output.err));
    int64_t done = 0, nanoseconds = 0;
    if (!output.exit.ok() || !(std::istringstream(output.out) >> done >> nanoseconds)) {
      return absl::UnknownError("the Go program failed: " + output.err);
    }
    return LoadResult{.done = done, .elapsed = absl::Nanoseconds(nanoseconds)};
  }

  History history_, wide_;
  std::unique_ptr<BenchStore> lister_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::GoBench>(argc, argv);
}
