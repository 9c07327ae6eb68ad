// What does the Go package cost? 64 goroutines (bench/go) beside 64 threads of C++, with the same
// durable single-ref commits. scripts/bench builds the Go program next to this one.
#include <filesystem>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/committers.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr int kCommitters = 64;

class GoBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    REPOTXN_RETURN_IF_ERROR(AddGo("Goroutines", "-cancelable=false"));
    AddPeer("Threads", {.committers = kCommitters});
    REPOTXN_RETURN_IF_ERROR(AddGo("Cancelable", "-cancelable=true"));
    AddPeer("Asynchronous", {.committers = kCommitters, .is_async = true});
    const std::string text = "durable single-ref commits, 64 goroutines";
    return std::vector<Question>{
        {text, "/s", "Goroutines", "C++, 64 threads", "Threads"},
        {text, "/s", "Goroutines", "C++, 64 asynchronous commits", "Asynchronous"},
        {text + ", cancelable context", "/s", "Cancelable", "C++, 64 threads", "Threads"}};
  }

 private:
  absl::Duration length() const { return Length(3, 0.5); }

  void AddPeer(const std::string& name, const StoreCommitters::Shape& shape) {
    auto peer = std::make_shared<StoreCommitters>(&history_, Directory(name), shape);
    Register(name, [peer, this](auto& state) { return peer->Measure(length(), state); });
  }

  absl::Status AddGo(const std::string& name, const std::string& flag) {
    Register(name, [name, flag, this](auto&) {
      const absl::StatusOr<LoadResult> result = RunGo(Directory(name), flag);
      return result.value_or(LoadResult{.status = result.status()});
    });
    REPOTXN_ASSIGN_OR_RETURN(const auto store, BenchStore::Make(&history_, Directory(name), 1));
    return store->Close();
  }

  absl::StatusOr<LoadResult> RunGo(const std::string& root, const std::string& flag) const {
    storage::ChildOptions command = GitCommand({});
    command.argv = {std::filesystem::read_symlink("/proc/self/exe").replace_filename("go_load"),
                    flag, "-store=" + root, absl::StrCat("-goroutines=", kCommitters),
                    "-duration=" + absl::FormatDuration(length())};
    for (const ObjectId& commit : history_.commits) command.argv.push_back(commit.ToHex());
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

  History history_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::GoBench>(argc, argv);
}
