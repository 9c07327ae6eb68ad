// What does it take to list, read and delete refs among a million packed ones?
//
// Two equal repositories, ours adopted; the background is on. What is read is never deleted.
//
// Deletions go one after another, each a durable transaction; the clock stops only when packed-refs
// on disk is what they made it and a checkpoint has been taken. Peer: a `git update-ref -d` each,
// with core.fsync=all. Lists are one call of ours and one `git for-each-ref`; reads are a
// transaction each, beside one `git cat-file --batch-check` that lives on.
//
// Afterwards stock Git must find the same refs, in packed-refs alone.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "bench/support/disk.h"
#include "bench/support/load.h"
#include "bench/support/many_refs.h"
#include "bench/support/program.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr int64_t kStride = 7919;  // a prime: comes to every number

class ManyRefsBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 16));
    REPOTXN_ASSIGN_OR_RETURN(ours_, Adopt(Directory("store"), {}, [&](const std::string& at) {
                               return MakePacked(history_, at, refs());
                             }));
    REPOTXN_RETURN_IF_ERROR(MakePacked(history_, git_, refs()));
    REPOTXN_ASSIGN_OR_RETURN(reader_,
                             GitSession::Start({At(), "cat-file", "--batch-check=%(objectname)"}));
    const std::string few = DirectoryOfRef(refs() / 2);
    Pair(
        "ListAll", [this] { return List("", refs()); }, [this] { return GitList("refs/"); });
    Pair(
        "ListDirectory", [this, few] { return List(few, kRefsADirectory); },
        [this, few] { return GitList(few); });
    Pair(
        "Read", [this] { return Read(); }, [this] { return GitRead(); });
    Pair(
        "Delete", [this] { return Delete(); }, [this] { return GitDelete(); });
    const std::string among = absl::StrCat(" among ", refs());
    return std::vector<Question>{
        {absl::StrCat("listing all of ", refs(), " refs"), "refs/s", "ListAll", "git for-each-ref",
         "GitListAll"},
        {absl::StrCat("listing ", kRefsADirectory, " refs", among), "us", "ListDirectory",
         "git for-each-ref", "GitListDirectory", kMicroseconds},
        {"reads of one ref" + among, "/s", "Read", "one git cat-file --batch-check", "GitRead"},
        {"deletions of one packed ref" + among, "/s", "Delete", "git update-ref -d, core.fsync=all",
         "GitDelete"}};
  }
  absl::Status Finish() override {
    REPOTXN_RETURN_IF_ERROR(ours_.store->Close());
    REPOTXN_RETURN_IF_ERROR(CheckCount(ours_.directory, deleted_));
    return CheckCount(git_, git_deleted_);
  }

 private:
  int64_t refs() const { return options().quick ? 100'000 : 1'000'000; }
  std::string At() const { return "--git-dir=" + git_; }
  static void Pair(const std::string& name, const std::function<LoadResult()>& ours,
                   const std::function<LoadResult()>& git) {
    Register(name, [ours](auto&) { return ours(); });
    Register("Git" + name, [git](auto&) { return git(); });
  }
  // Even numbers are deleted, odd ones read; both all over the file.
  std::string Deleted(int64_t n) const { return RefAt(n * kStride % (refs() / 2) * 2); }
  std::string Kept(int64_t n) const { return RefAt(n * kStride % (refs() / 2) * 2 + 1); }

  LoadResult List(const std::string& prefix, int64_t refs_max) const {
    LoadResult result;
    AddTo(&result, [&]() -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const auto transaction, ours_.store->Begin({}));
      REPOTXN_ASSIGN_OR_RETURN(const auto listed, transaction->ListRefs(ours_.id, prefix));
      result.done = static_cast<int64_t>(listed.size());
      return result.done > refs_max / 2 ? absl::OkStatus()
                                        : absl::DataLossError("refs are missing");
    });
    return result;
  }
  LoadResult GitList(const std::string& pattern) const {
    LoadResult result;
    AddTo(&result, [&]() -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(
          const std::string listed,
          RunGit({At(), "for-each-ref", "--format=%(objectname) %(refname)", pattern}));
      result.done = std::count(listed.begin(), listed.end(), '\n');
      return absl::OkStatus();
    });
    return result;
  }

  LoadResult Read() const {
    return RunLoad(1, Length(1, 0.2), [&](int, int64_t n) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const auto transaction, ours_.store->Begin({}));
      REPOTXN_ASSIGN_OR_RETURN(const refs::RefValue value,
                               transaction->ReadRef(ours_.id, refs::RefName::Literal(Kept(n))));
      return value.is_absent() ? absl::DataLossError("a ref is missing") : absl::OkStatus();
    });
  }
  LoadResult GitRead() const {
    return RunLoad(1, Length(1, 0.2), [&](int, int64_t n) -> absl::Status {
      REPOTXN_ASSIGN_OR_RETURN(const std::string answer, reader_->Ask(Kept(n) + "\n", "\n"));
      return absl::EndsWith(answer, "missing\n") ? absl::DataLossError(answer) : absl::OkStatus();
    });
  }

  LoadResult Delete() {
    const absl::Status synced = SyncFileSystem(options().directory);  // not what is measured
    if (!synced.ok()) return {.status = synced};
    LoadResult result = RunLoad(
        1, Length(4, 0.3),
        [&](int, int64_t) {
          const refs::RefUpdate update{.name = refs::RefName::Literal(Deleted(deleted_++)),
                                       .value = refs::RefValue::Absent()};
          return ours_.store
              ->Run({}, [&](txn::Transaction& txn) { return txn.UpdateRef(ours_.id, update); })
              .status;
        },
        refs() / 20);
    AddTo(&result, [&] { return ours_.store->Checkpoint(); });
    return result;
  }
  LoadResult GitDelete() {
    const absl::Status synced = SyncFileSystem(options().directory);
    if (!synced.ok()) return {.status = synced};
    return RunLoad(1, Length(4, 0.3), [&](int, int64_t) {
      return RunGit({At(), "-c", "core.fsync=all", "update-ref", "-d", Deleted(git_deleted_++)})
          .status();
    });
  }
  absl::Status CheckCount(const std::string& directory, int64_t deleted) const {
    REPOTXN_ASSIGN_OR_RETURN(const int64_t found, CountRefs(directory));
    if (found == refs() - deleted && LooseRefs(directory) == 0) return absl::OkStatus();
    return absl::DataLossError(
        absl::StrCat(found, " refs in ", directory, " after ", deleted, " deletions of ", refs()));
  }

  const std::string git_ = Directory("git.git");
  History history_;
  Adopted ours_;
  std::unique_ptr<GitSession> reader_;
  int64_t deleted_ = 0;
  int64_t git_deleted_ = 0;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ManyRefsBench>(argc, argv);
}
