// How fast are a hundred thousand loose refs packed?
//
// In each round two equal repositories with as many loose refs. Ours is adopted first; the clock
// runs while housekeeping packs the refs, until the files are written and a checkpoint has been
// taken. Peer: `git pack-refs --all`, with core.fsync=all. Afterwards stock Git must find the same
// refs, in packed-refs alone.
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/disk.h"
#include "bench/support/load.h"
#include "bench/support/many_refs.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

namespace fs = std::filesystem;

absl::Status PackRefs(txn::Store& store) {
  txn::HousekeepingRun run;
  run.tasks = {txn::HousekeepingTask::kPackRefs};
  REPOTXN_ASSIGN_OR_RETURN(const auto results,
                           store.RunHousekeeping(*txn::RepositoryPath::Parse("bench/r"), run));
  REPOTXN_RETURN_IF_ERROR(results.front().status);
  return store.Checkpoint();
}

class PackRefsBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 16));
    Register("PackLooseRefs", [this](auto&) { return Ours(); });
    Register("GitPackRefs", [this](auto&) { return Git(); });
    return std::vector<Question>{{absl::StrCat("refs packed, of ", refs(), " loose ones"), "/s",
                                  "PackLooseRefs", "git pack-refs --all, core.fsync=all",
                                  "GitPackRefs"}};
  }

 private:
  int64_t refs() const { return options().quick ? 10'000 : 100'000; }

  LoadResult Ours() const {
    const std::string root = Directory("store");
    txn::StoreOptions options;
    options.background_thread = false;
    auto adopted = Adopt(root, options, [&](const std::string& directory) {
      return MakeLoose(history_, directory, refs());
    });
    if (!adopted.ok()) return {.status = adopted.status()};
    // What is not on disk before the clock starts is no part of what is measured.
    LoadResult result{.done = refs(), .status = SyncFileSystem(root)};
    AddTo(&result, [&] { return PackRefs(*adopted->store); });
    result.status.Update(adopted->store->Close());
    adopted->store.reset();
    result.status.Update(CheckPacked(adopted->directory));
    fs::remove_all(root);
    return result;
  }
  LoadResult Git() const {
    const std::string directory = Directory("git.git");
    LoadResult result{.done = refs(), .status = MakeLoose(history_, directory, refs())};
    result.status.Update(SyncFileSystem(directory));
    AddTo(&result, [&] {
      return RunGit({"--git-dir=" + directory, "-c", "core.fsync=all", "pack-refs", "--all"})
          .status();
    });
    result.status.Update(CheckPacked(directory));
    fs::remove_all(directory);
    return result;
  }
  absl::Status CheckPacked(const std::string& directory) const {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t found, CountRefs(directory));
    const int64_t loose = LooseRefs(directory);
    if (found == refs() && loose == 0) return absl::OkStatus();
    return absl::DataLossError(
        absl::StrCat(found, " refs, ", loose, " of them loose, in ", directory));
  }

  History history_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::PackRefsBench>(argc, argv);
}
