// How fast are a host's everyday calls, beside the same calls through libgit2?
//
// The operands name the histories for reads and merges, as GIT-DIR[@REV]. Each row is measured in
// pairs (pairs.h), once for each way to use libgit2.
#include <algorithm>
#include <iostream>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/libgit2/real_history.h"
#include "bench/libgit2/sides.h"
#include "bench/support/many_refs.h"
#include "bench/support/program.h"
#include "objects/read/open_packs.h"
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
      return {{Libgit2Setup::kKeptOpen, "open", "kept open"}};
    case HostCall::kCommit:
    case HostCall::kMerge:
      return {{Libgit2Setup::kLoose, "setup:loose", "loose objects"},
              {Libgit2Setup::kPack, "setup:pack", "one pack a commit"}};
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
    REPOTXN_RETURN_IF_ERROR(AddSyntheticRows());
    const std::vector<std::string>& sources = options().operands;
    if (sources.empty())
      std::cerr << "reads of objects and merges are skipped: name a GIT-DIR[@REV]\n";
    for (size_t n = 0; n < sources.size(); ++n) {
      REPOTXN_RETURN_IF_ERROR(AddRowsOfHistory(sources[n], absl::StrCat("history", n + 1)));
    }
    return std::move(questions_);
  }

 private:
  absl::Status AddSyntheticRows() {
    REPOTXN_ASSIGN_OR_RETURN(const History history, MakeHistory(Directory("history.git"), 64));
    std::vector<HostRequest> tips, files(20);
    for (const ObjectId& commit : history.commits) tips.push_back({commit.ToHex(), ""});
    for (size_t n = 0; n < files.size(); ++n) files[n].name = absl::StrCat("src/file", n);
    for (const int n : options().quick ? std::vector{1, 64} : std::vector{1, 4, 16, 64, 256}) {
      Add(absl::StrCat("MoveRef/", n),
          absl::StrCat("move a ref, ", n, n == 1 ? " thread" : " threads"), history,
          {HostCall::kMoveRef, n, 1, tips});
    }
    Add("Commit/1", "commit a file, 1 thread", history, {HostCall::kCommit, 1, 1, files});
    Add("Commit/16", "commit a file, 16 threads", history, {HostCall::kCommit, 16, 1, files});
    Add("Commit/16x256", "commit a file, 16 threads, 256 repositories", history,
        {HostCall::kCommit, 16, 256, files});
    Add("Create", "create a repository", history, {HostCall::kCreate});
    Add("ListRefs/all", absl::StrCat("list ", kRefsToList, " refs"), history,
        {HostCall::kListRefs});
    Add("ListRefs/prefix", absl::StrCat("list ", kRefsADirectory, " of ", kRefsToList, " refs"),
        history,
        {.call = HostCall::kListRefs, .requests = {{"", DirectoryOfRef(kRefsToList / 2)}}});
    return absl::OkStatus();
  }

  absl::Status AddRowsOfHistory(const std::string& source, const std::string& key) {
    const int64_t cache_bytes = objects::OpenPacks::Limits().cached_object_bytes;
    REPOTXN_ASSIGN_OR_RETURN(const RealHistory history,
                             CopyRealHistory(source, Directory(key), 3 * cache_bytes));
    const auto add = [&](const std::string& name, const std::string& text, HostCall call,
                         std::vector<HostRequest> requests) {
      Add(name + "/" + key, history.name + ": " + text, history.copy,
          {.call = call, .requests = std::move(requests)});
    };
    add("ReadFile", "read a file", HostCall::kReadFile, history.files);
    if (history.old_file_bytes > cache_bytes) {
      add("ReadOldFile",
          absl::StrCat("read an old file, of ", history.old_file_bytes >> 20, " MiB"),
          HostCall::kReadFile, history.old_files);
      Add("ReadOldFileEqualCache/" + key, history.name + ": the same with equal caches",
          history.copy, {HostCall::kReadFile, 1, 1, history.old_files, true});
    } else {
      std::cerr << history.name << ": old files are skipped, because they fit in the cache\n";
    }
    add("Log", absl::StrCat("the last ", kLogCommits, " commits"), HostCall::kLog, {HostRequest()});
    std::vector<HostRequest> few_files = history.files;
    few_files.resize(std::min<size_t>(few_files.size(), 32));
    add("FileChanges", absl::StrCat("a file's changes in ", kChangesCommits, " commits"),
        HostCall::kFileChanges, few_files);
    add("NearAncestor", "a near ancestor", HostCall::kAncestry, {{"", history.near_commit}});
    add("FarAncestor", "a far ancestor", HostCall::kAncestry, {{"", history.far_commit}});
    add("Merge", "merge", HostCall::kMerge, history.merges);
    return absl::OkStatus();
  }

  void Add(const std::string& name, const std::string& text, const History& history,
           const Workload& workload) {
    for (const NamedSetup& peer : SetupsFor(workload.call)) {
      const std::string benchmark = absl::StrCat("Libgit2/", name, "/", peer.suffix);
      Pairing pairing = PairWithLibgit2(history, workload, peer.setup);
      pairing.directory = Directory("pairs");
      // There are many rows, and nine pairs are the fewest whose interval leaves out an outlier.
      pairing.pairs = options().has_rounds ? options().rounds : options().quick ? 6 : 9;
      // A writer's turn ends with a checkpoint, which would dominate a short one.
      pairing.duration = workload.writes() ? Length(0.4, 0.1) : Length(0.1, 0.05);
      RegisterPairs(benchmark, std::move(pairing));
      questions_.push_back({.text = text,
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
