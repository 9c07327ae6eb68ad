// How fast are a host's everyday calls, beside the same calls through libgit2?
//
// The operands name the histories for reads and merges, as GIT-DIR[@REV]. Each row is measured in
// pairs (pairs.h), once for each way to use libgit2.
#include <iostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/libgit2/rows.h"
#include "bench/libgit2/sides.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

struct NamedSetup {
  Libgit2Setup setup;
  // Of the benchmarks that differ only behind "/setup:", report.py prints libgit2's best.
  std::string suffix, text;
};

std::vector<NamedSetup> SetupsFor(HostCall call) {
  switch (call) {
    case HostCall::kMoveRef:
    case HostCall::kAncestry:
    case HostCall::kMergeBase:
    case HostCall::kFileHistory:
    case HostCall::kConflict:
    case HostCall::kAheadBehind:
    case HostCall::kChangedFiles:
    case HostCall::kRenamedFiles:
      return {{Libgit2Setup::kKeptOpen, "open", "kept open"}};
    case HostCall::kCommit:
    case HostCall::kMerge:
    case HostCall::kRebase:
    case HostCall::kPick:
      return {{Libgit2Setup::kLoose, "setup:loose", "loose objects"},
              {Libgit2Setup::kPack, "setup:pack", "one pack a request"}};
    case HostCall::kCreate:
      return {{Libgit2Setup::kFsync, "setup:fsync", "then fsync"},
              {Libgit2Setup::kSyncfs, "setup:syncfs", "then syncfs"}};
    default:
      return {{Libgit2Setup::kKeptOpen, "open", "kept open"},
              {Libgit2Setup::kReopened, "reopened", "reopened"}};
  }
}

class Libgit2Bench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(version_, Libgit2PeerVersion());
    REPOTXN_ASSIGN_OR_RETURN(const History history, MakeHistory(Directory("history.git"), 64));
    for (const HostRow& row : SyntheticRows(history, options().quick)) Add(row);
    REPOTXN_ASSIGN_OR_RETURN(const History wide,
                             MakeHistoryOfFiles(Directory("wide.git"), 20'000, 16));
    Add({"ListTree",
         "list 20,000 entries",
         wide,
         {.call = HostCall::kListTree, .requests = {{"", "files"}}}});
    REPOTXN_ASSIGN_OR_RETURN(const History large,
                             MakeHistoryOfFiles(Directory("large.git"), 1, 100'000'000));
    Add({"ReadLargeFile",
         "read a file of 100 MB",
         large,
         {.call = HostCall::kReadFile, .requests = {{"", "files/0"}}}});
    const std::vector<std::string>& sources = options().operands;
    if (sources.empty())
      std::cerr << "reads of objects and merges are skipped: name a GIT-DIR[@REV]\n";
    for (size_t n = 0; n < sources.size(); ++n) {
      const std::string key = absl::StrCat("history", n + 1);
      REPOTXN_ASSIGN_OR_RETURN(const auto rows, RowsOfHistory(sources[n], key, Directory(key)));
      for (const HostRow& row : rows) Add(row);
    }
    return std::move(questions_);
  }

 private:
  void Add(const HostRow& row) {
    const Workload& workload = row.workload;
    // libgit2 resolves some real merges differently from Git.
    if (workload.allows_conflicts) return;
    for (const NamedSetup& peer : SetupsFor(workload.call)) {
      const std::string benchmark = absl::StrCat("Libgit2/", row.name, "/", peer.suffix);
      Pairing pairing = PairWithLibgit2(row.history, workload, peer.setup);
      pairing.directory = Directory("pairs");
      // There are many rows, and nine pairs are the fewest whose interval leaves out an outlier.
      pairing.pairs = options().has_rounds ? options().rounds : options().quick ? 6 : 9;
      // A writer's turn ends with a checkpoint, which would dominate a short one.
      pairing.duration = workload.writes() ? Length(0.4, 0.1) : Length(0.1, 0.05);
      RegisterPairs(benchmark, std::move(pairing));
      questions_.push_back({.text = row.text,
                            .unit = "/s",
                            .benchmark = benchmark,
                            .peer = absl::StrCat("libgit2 ", version_, ", ", peer.text),
                            .measure = kPairs});
    }
  }

  std::string version_;
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  using repotxn::bench::Libgit2Bench;
  return repotxn::bench::RunProgram<Libgit2Bench>(argc, argv, /*needs_directory=*/true,
                                                  /*takes_operands=*/true);
}
