// What does a directory for a Git child cost, beside 100 to 100,000 object files, and beside 10 and
// 1,000 loose refs?
//
// Snapshots to write in and to read from, as bench/support/snapshots.h takes them, of repositories of one
// store, by one thread. Beside them stands what a snapshot of hard links takes: the same repository
// linked file by file, and removed. Refs stay loose, and packs are not merged meanwhile.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/bench_store.h"
#include "bench/support/git_object.h"
#include "bench/support/load.h"
#include "bench/support/many_refs.h"
#include "bench/support/program.h"
#include "bench/support/snapshots.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

namespace fs = std::filesystem;

constexpr int kRefsATransaction = 50;  // fewer than are written straight to packed-refs

// One repository a line.
struct Case {
  std::string name;
  std::string text;
  int object_files = 0;
  int loose_refs = 0;
};
const std::vector<Case>& Cases() {
  static const auto* cases = new std::vector<Case>{
      {"objects:100", "100 object files", 100, 1},
      {"objects:10000", "10 k object files", 10'000, 1},
      {"objects:100000", "100 k object files", 100'000, 1},
      {"refs:10", "10 loose refs", 0, 10},
      {"refs:1000", "1 k loose refs", 0, 1'000},
  };
  return *cases;
}

// Links every file of a directory into a new one, which has to be absent.
void LinkTree(const fs::path& from, const fs::path& to) {
  fs::create_directory(to);
  for (const auto& entry : fs::directory_iterator(from)) {
    if (entry.is_directory()) {
      LinkTree(entry.path(), to / entry.path().filename());
    } else {
      fs::create_hard_link(entry.path(), to / entry.path().filename());
    }
  }
}

class SnapshotBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 16));
    txn::StoreOptions options;
    options.loose_refs_max = 1'000'000;
    options.packs_added_max = 0;
    options.housekeeping_interval = absl::ZeroDuration();
    const int repositories = static_cast<int>(Cases().size());
    REPOTXN_ASSIGN_OR_RETURN(
        store_, BenchStore::Make(&history_, Directory("store"), repositories, options));
    // A file that appears in a live repository is nobody's: only while the store is closed.
    REPOTXN_RETURN_IF_ERROR(store_->Close());
    for (int i = 0; i < repositories; ++i) {
      REPOTXN_RETURN_IF_ERROR(MakeLooseObjects(i, Cases()[static_cast<size_t>(i)].object_files));
    }
    REPOTXN_RETURN_IF_ERROR(store_->Open());
    std::vector<Question> questions;
    for (int i = 0; i < repositories; ++i) {
      const Case& one = Cases()[static_cast<size_t>(i)];
      REPOTXN_RETURN_IF_ERROR(MakeRefs(i, one.loose_refs));
      RegisterCase(i, one, &questions);
    }
    Compare("objects:100000", "100 k object files", "objects:100", "100 object files", &questions);
    Compare("refs:1000", "1 k loose refs", "refs:10", "10 loose refs", &questions);
    return questions;
  }
  absl::Status Finish() override { return store_->Close(); }

 private:
  absl::Status MakeLooseObjects(int repository, int count) const {
    for (int n = 0; n < count; ++n) {
      const GitObject blob = MakeObject("blob", absl::StrCat("loose ", n, "\n"));
      const std::string hex = blob.id.ToHex();
      const std::string directory =
          absl::StrCat(store_->Directory(repository), "/objects/", hex.substr(0, 2));
      fs::create_directory(directory);
      std::ofstream out(absl::StrCat(directory, "/", hex.substr(2)));
      out << Deflate(blob.bytes);
      out.flush();
      if (!out) return absl::UnknownError("cannot write a loose object");
    }
    return absl::OkStatus();
  }
  absl::Status MakeRefs(int repository, int count) {
    for (int first = 0; first < count; first += kRefsATransaction) {
      const auto set = [&](txn::Transaction& txn) -> absl::Status {
        for (int n = first; n < std::min(first + kRefsATransaction, count); ++n) {
          REPOTXN_RETURN_IF_ERROR(
              txn.UpdateRef(store_->id(repository),
                            {.name = refs::RefName::Literal(absl::StrCat("refs/heads/b", n)),
                             .value = refs::RefValue::Object(store_->Commit(n))}));
        }
        return absl::OkStatus();
      };
      REPOTXN_RETURN_IF_ERROR(store_->store().Run({}, set).status);
    }
    REPOTXN_RETURN_IF_ERROR(store_->store().Checkpoint());
    return LooseRefs(store_->Directory(repository)) == count
               ? absl::OkStatus()
               : absl::InternalError("refs did not stay loose");
  }

  void RegisterCase(int repository, const Case& one, std::vector<Question>* questions) {
    RegisterSnapshots(one.name, store_.get(), repository);
    // Seconds a round for the largest: not in a quick run, where its row stands alone.
    if (!options().quick || one.object_files < 100'000) {
      Register("HardLinks/" + one.name, [=, this](auto&) { return HardLinks(repository); });
    }
    questions->push_back({"write snapshot, " + one.text, "us", "WriteSnapshot/" + one.name,
                          "the same repository in hard links", "HardLinks/" + one.name,
                          kMicroseconds});
  }
  static void Compare(const std::string& many, const std::string& many_text, const std::string& few,
                      const std::string& few_text, std::vector<Question>* questions) {
    questions->push_back({"write snapshot, " + many_text, "us", "WriteSnapshot/" + many,
                          "itself, " + few_text, "WriteSnapshot/" + few, kMicroseconds});
    questions->push_back({"read snapshot after a commit, " + many_text, "us",
                          "ReadSnapshot/" + many, "itself, " + few_text, "ReadSnapshot/" + few,
                          kMicroseconds});
  }

  LoadResult HardLinks(int repository) const {
    LoadResult result{.done = 1};
    AddTo(&result, [&] {
      const std::string copy = Directory("links.git");
      LinkTree(store_->Directory(repository), copy);
      fs::remove_all(copy);
      return absl::OkStatus();
    });
    return result;
  }

  History history_;
  std::unique_ptr<BenchStore> store_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::SnapshotBench>(argc, argv);
}
