#include "bench/libgit2/sides.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <iomanip>
#include <iterator>
#include <memory>
#include <sstream>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/time/clock.h"
#include "bench/libgit2/hosted_store.h"
#include "bench/support/many_refs.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"
#include "tests/support/descriptor_reader.h"

namespace repotxn::bench {
namespace {

// Stock Git must find each branch where one of the `last` requests left it, with all new objects.
absl::Status CheckBranches(const std::string& repository, const Workload& workload,
                           const AnswerDigests& last) {
  const std::string at = "--git-dir=" + repository;
  for (int thread = 0; thread < workload.threads; ++thread) {
    if (workload.RepositoryOf(thread, 0) != 0) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::string line,
                             RunGit({at, "rev-parse", BranchOfThread(thread)}));
    REPOTXN_ASSIGN_OR_RETURN(const ObjectId tip,
                             ObjectId::FromHex(absl::StripTrailingAsciiWhitespace(line)));
    if (std::ranges::count(last, AnswerDigest().Add(tip.bytes()).value()) == 0) {
      return absl::DataLossError(absl::StrCat(BranchOfThread(thread), " is wrong in ", repository));
    }
  }
  return RunGit({at, "rev-list", "--objects", "--quiet", "--all", "--not", kMainBranch}).status();
}

class StoreSide final : public Contender {
 public:
  explicit StoreSide(const Workload& workload) : workload_(workload), hosted_(workload) {}

  absl::Status Open(const History& history, const std::string& root) {
    return hosted_.Open(history, root);
  }

  absl::StatusOr<AnswerDigests> Answers(int64_t count) { return hosted_.host().Answers(count); }

  LoadResult Run(absl::Duration duration) override {
    // Readers get no housekeeping, so that both sides keep reading the same pack.
    if (!workload_.writes()) return hosted_.host().Run(duration);
    store().PauseHousekeeping(false);
    LoadResult result = hosted_.host().Run(duration);
    // What the store has deferred counts, and would otherwise slow libgit2's turn.
    AddTo(&result, [this] {
      store().PauseHousekeeping(true);
      while (IsHousekeeping(store())) absl::SleepFor(absl::Milliseconds(1));
      return store().Checkpoint();
    });
    return result;
  }

  absl::Status Finish(benchmark::State& /*state*/) override {
    if (!workload_.moves_branches()) return store().Close();
    REPOTXN_ASSIGN_OR_RETURN(const auto last, Answers(workload_.repositories_a_thread()));
    REPOTXN_RETURN_IF_ERROR(store().Close());
    return CheckBranches(hosted_.FirstDirectory(), workload_, last);
  }

 private:
  txn::Store& store() { return hosted_.store(); }

  const Workload workload_;
  HostedStore hosted_;
};

absl::StatusOr<std::unique_ptr<storage::ChildProcess>> StartPeer() {
  storage::ChildOptions options;
  options.argv = {std::filesystem::read_symlink("/proc/self/exe").replace_filename("libgit2_peer")};
  options.stdin_stream = options.stdout_stream = storage::ChildStream::NewPipe();
  options.stderr_stream = storage::ChildStream::To(STDERR_FILENO);
  return storage::ChildProcess::Start(options);
}

// peer_main.cc lists the commands.
absl::StatusOr<std::string> AskPeer(const storage::ChildProcess& peer, const std::string& command) {
  REPOTXN_RETURN_IF_ERROR(storage::WriteDescriptor(peer.stdin_descriptor(), command + "\n"));
  auto line = testing::DescriptorReader(peer.stdout_descriptor()).ReadLine(size_t{64} << 20);
  if (!line.ok()) return absl::UnavailableError("libgit2_peer did not answer");
  return line;
}

class Libgit2Side final : public Contender {
 public:
  explicit Libgit2Side(Workload workload) : workload_(std::move(workload)) {}

  absl::Status Open(const History& history, const std::string& directory, Libgit2Setup setup) {
    first_ = directory + "/0";
    if (workload_.call == HostCall::kListRefs) {
      REPOTXN_RETURN_IF_ERROR(MakePacked(history, first_, kRefsToList));
    } else {
      REPOTXN_RETURN_IF_ERROR(MakeRepository(history, first_));
      // The sample hooks would be most of the files to copy.
      std::filesystem::remove_all(first_ + "/hooks");
      for (int n = 1; n < workload_.repositories; ++n) {
        std::filesystem::copy(first_, absl::StrCat(directory, "/", n),
                              std::filesystem::copy_options::recursive);
      }
      const std::string tip = history.commits.back().ToHex();
      REPOTXN_RETURN_IF_ERROR(RunGit({"-C", first_, "update-ref", kMainBranch, tip}).status());
    }
    if (workload_.has_packed_refs)
      REPOTXN_RETURN_IF_ERROR(RunGit({"-C", first_, "pack-refs", "--all"}).status());
    if (workload_.has_commit_graph()) {
      REPOTXN_RETURN_IF_ERROR(RunGit({"-C", first_, "-c", "commitGraph.generationVersion=1",
                                      "commit-graph", "write", "--reachable"})
                                  .status());
    }
    REPOTXN_ASSIGN_OR_RETURN(peer_, StartPeer());
    std::ostringstream command;
    command << "open " << std::quoted(directory) << ' ' << static_cast<int>(setup) << ' '
            << workload_;
    return AskPeer(*peer_, command.str()).status();
  }

  absl::StatusOr<AnswerDigests> Answers(int64_t count) {
    REPOTXN_ASSIGN_OR_RETURN(const auto line, AskPeer(*peer_, absl::StrCat("answers ", count)));
    std::istringstream digests(line);
    return AnswerDigests(std::istream_iterator<uint64_t>(digests), {});
  }

  LoadResult Run(absl::Duration duration) override {
    const auto line = AskPeer(*peer_, absl::StrCat("run ", absl::ToInt64Nanoseconds(duration)));
    if (!line.ok()) return {.status = line.status()};
    int64_t done = 0, elapsed = 0, cpu = 0;
    std::istringstream(*line) >> done >> elapsed >> cpu;
    return {.done = done,
            .elapsed = absl::Nanoseconds(elapsed),
            .live_child_cpu = absl::Nanoseconds(cpu)};
  }

  absl::Status Finish(benchmark::State& /*state*/) override {
    if (!workload_.moves_branches()) return absl::OkStatus();
    REPOTXN_ASSIGN_OR_RETURN(const auto last, Answers(workload_.repositories_a_thread()));
    return CheckBranches(first_, workload_, last);
  }

 private:
  const Workload workload_;
  std::string first_;
  std::unique_ptr<storage::ChildProcess> peer_;
};

absl::Status CompareAnswers(const Workload& workload, const AnswerDigests& ours,
                            const AnswerDigests& theirs) {
  if (ours == theirs) return absl::OkStatus();
  const int64_t index = std::ranges::mismatch(ours, theirs).in1 - ours.begin();
  const HostRequest& request = workload.RequestAt(index % workload.RequestsToCompare());
  return absl::DataLossError(absl::StrCat("the answers differ at request ", index, ": ",
                                          request.commit, " ", request.name));
}

}  // namespace

absl::StatusOr<std::string> Libgit2PeerVersion() {
  REPOTXN_ASSIGN_OR_RETURN(const auto peer, StartPeer());
  return AskPeer(*peer, "version");
}

Pairing PairWithLibgit2(const History& history, const Workload& workload, Libgit2Setup setup) {
  const auto ours = std::make_shared<AnswerDigests>();
  Pairing pairing;
  pairing.ours = [=](const std::string& directory) -> absl::StatusOr<std::unique_ptr<Contender>> {
    auto side = std::make_unique<StoreSide>(workload);
    REPOTXN_RETURN_IF_ERROR(side->Open(history, directory));
    REPOTXN_ASSIGN_OR_RETURN(*ours, side->Answers(workload.RequestsToCompare()));
    return side;
  };
  pairing.peer = [=](const std::string& directory) -> absl::StatusOr<std::unique_ptr<Contender>> {
    auto side = std::make_unique<Libgit2Side>(workload);
    REPOTXN_RETURN_IF_ERROR(side->Open(history, directory, setup));
    REPOTXN_ASSIGN_OR_RETURN(const auto theirs, side->Answers(workload.RequestsToCompare()));
    REPOTXN_RETURN_IF_ERROR(CompareAnswers(workload, *ours, theirs));
    return side;
  };
  return pairing;
}

}  // namespace repotxn::bench
