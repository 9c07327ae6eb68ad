// How many small ref entries a second does a store take back when it is opened after a crash?
//
// The crash: single-ref commits on 1,024 refs, nothing of which is written into the repository;
// then the files are copied as they are while the store is open and idle, which is what a machine
// that stops leaves on its disk. Each round opens a fresh copy; the time is that of Store::Open,
// after which everything committed can be read. Peer: RocksDB opened with as many rows in its log,
// copied in the same way.
#include <algorithm>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/bench_store.h"
#include "bench/support/disk.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "bench/support/rocks_peer.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

namespace fs = std::filesystem;

constexpr int kCommitters = 64;
constexpr int64_t kRefs = 1'024;  // a multiple: no ref has two committers

std::string RefOf(int64_t number) { return absl::StrCat("refs/heads/b", number % kRefs); }

class RecoveryBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    std::vector<int64_t> sizes = {1'000, 10'000};
    if (!options().quick) sizes.push_back(100'000);
    std::vector<Question> questions;
    for (const int64_t entries : sizes) {
      REPOTXN_RETURN_IF_ERROR(CrashOurs(entries));
      REPOTXN_RETURN_IF_ERROR(CrashRocks(entries));
      const std::string n = absl::StrCat("/", entries);
      Register("OpenAfterCrash" + n, [=, this](auto& state) { return OpenOurs(entries, state); });
      Register("OpenRocksDb" + n, [=, this](auto&) { return OpenRocks(entries); });
      questions.push_back({absl::StrCat("entries recovered at open, of ", entries), "/s",
                           "OpenAfterCrash" + n, "RocksDB, rows of its log", "OpenRocksDb" + n});
    }
    return questions;
  }

 private:
  std::string Crashed(const std::string& side, int64_t entries) const {
    return Directory(absl::StrCat(side, "-", entries));
  }
  static txn::StoreOptions Quiet() {
    txn::StoreOptions options;
    options.background_thread = false;
    options.segment_bytes = 16 << 20;
    return options;
  }
  absl::Status CrashOurs(int64_t entries) const {
    const std::string root = Directory("live");
    REPOTXN_ASSIGN_OR_RETURN(const auto store, BenchStore::Make(&history_, root, 1, Quiet()));
    const LoadResult committed = RunLoad(
        kCommitters, absl::InfiniteDuration(),
        [&](int thread, int64_t number) {
          return store->SetRef(0, RefOf(number * kCommitters + thread), store->Commit(number));
        },
        entries);
    REPOTXN_RETURN_IF_ERROR(committed.status);
    fs::copy(root, Crashed("store", entries),
             fs::copy_options::recursive | fs::copy_options::copy_symlinks);
    REPOTXN_RETURN_IF_ERROR(store->Close());
    fs::remove_all(root);
    return absl::OkStatus();
  }
  absl::Status CrashRocks(int64_t entries) const {
    const std::string root = Directory("live-rocks");
    REPOTXN_ASSIGN_OR_RETURN(auto peer, RocksPeer::Open(root, {.recycles_log = false}));
    for (int64_t n = 0; n < entries; ++n) {
      const size_t commit = static_cast<size_t>(n) % history_.commits.size();
      REPOTXN_RETURN_IF_ERROR(peer->PutUnsynced(RefOf(n), history_.commits[commit]));
    }
    fs::copy(root, Crashed("rocks", entries), fs::copy_options::recursive);
    peer.reset();
    fs::remove_all(root);
    return absl::OkStatus();
  }

  // Copies to a place that is used up afterwards.
  std::string FreshCopy(const std::string& crashed) const {
    const std::string copy = Directory("copy");
    fs::remove_all(copy);
    fs::copy(crashed, copy, fs::copy_options::recursive | fs::copy_options::copy_symlinks);
    return copy;
  }
  LoadResult OpenOurs(int64_t entries, benchmark::State& state) const {
    const std::string root = FreshCopy(Crashed("store", entries));
    std::unique_ptr<txn::Store> store;
    LoadResult result{.done = entries, .status = SyncFileSystem(root)};
    AddTo(&result, [&]() -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(store, txn::Store::Open(root, Quiet()));
      return absl::OkStatus();
    });
    if (!result.status.ok()) return result;
    const auto redone = static_cast<int64_t>(store->recovery_report().entries_redone);
    state.counters["entries_redone"] = static_cast<double>(redone);
    result.status = store->Close();
    if (redone < entries) {
      result.status.Update(
          absl::DataLossError(absl::StrCat("only ", redone, " entries came back")));
    }
    return result;
  }
  LoadResult OpenRocks(int64_t entries) const {
    const std::string root = FreshCopy(Crashed("rocks", entries));
    LoadResult result{.done = entries, .status = SyncFileSystem(root)};
    std::unique_ptr<RocksPeer> peer;
    AddTo(&result, [&]() -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(peer, RocksPeer::Open(root, {.recycles_log = false}));
      return absl::OkStatus();
    });
    return result;
  }

  History history_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::RecoveryBench>(argc, argv);
}
