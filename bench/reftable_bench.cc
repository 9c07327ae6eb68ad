// Measures a reftable repository with a million refs beside Git with the same refs and format.
//
// Updates are one durable transaction each, on refs all over the repository. Our clock stops after
// a checkpoint, so the time includes writing and compacting the tables. Git has one long-lived
// `git update-ref --stdin` per thread.
//
// "Delete, then fetch" uses a shallow fetch with the pack cache off, so that each fetch has to wait
// for the deletion to reach the disk and then runs `git upload-pack` on a new snapshot.
//
// Afterwards Git verifies our tables and must count the expected number of refs in each repository.
#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "bench/support/disk.h"
#include "bench/support/load.h"
#include "bench/support/many_refs.h"
#include "bench/support/program.h"
#include "objects/git_child.h"
#include "protocol/server.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr int64_t kFewRefs = 1000;
constexpr int kManyThreads = 16;
constexpr int kHistoryCommits = 16;
constexpr int64_t kRefStride = 7919;  // a prime, so that every number comes up
constexpr int64_t kDeletionsPerRound = 40;

std::string UploadPackCommand(absl::string_view command,
                              const std::vector<std::string>& arguments) {
  const auto packet = [](absl::string_view line) {
    return absl::StrFormat("%04x%s\n", line.size() + 5, line);
  };
  std::string request = absl::StrCat(packet(absl::StrCat("command=", command)), "0001");
  for (const std::string& argument : arguments) request += packet(argument);
  return request + "0000";
}

// A repository with numbered refs and `main`. Even numbers are deleted and odd ones updated.
class RefsSubject {
 public:
  RefsSubject(const History* history, int64_t refs) : history_(history), refs_(refs) {}
  virtual ~RefsSubject() = default;

  virtual absl::Status Make(const std::string& directory) = 0;
  virtual absl::Status Finish() = 0;
  // The ids and names of all refs, by the fastest local means. Returns their number.
  virtual absl::StatusOr<int64_t> List() = 0;

  LoadResult Update(int threads, absl::Duration length) {
    LoadResult result{.status = BeginUpdates(threads)};
    if (!result.status.ok()) return result;
    result = RunLoad(threads, length, [this](int thread, int64_t) {
      const int64_t n = updated_++;
      const int64_t number = Spread(n) + 1;
      // Another commit than the ref has, or Git and the store would both skip the write.
      const int64_t commit = number + 1 + n / (refs_ / 2);
      return Set(thread, RefAt(number),
                 history_->commits[static_cast<size_t>(commit % kHistoryCommits)]);
    });
    AddTo(&result, [this] { return EndUpdates(); });
    return result;
  }

  LoadResult DeleteThenFetch() {
    const std::string tip = history_->commits.back().ToHex();
    const auto step = [&](int, int64_t) -> absl::Status {
      if (deleted_ == refs_ / 2) return absl::OutOfRangeError("no ref is left: use fewer rounds");
      REPOTXN_RETURN_IF_ERROR(Delete(RefAt(Spread(deleted_++))));
      REPOTXN_ASSIGN_OR_RETURN(
          const std::string listed,
          UploadPack(UploadPackCommand("ls-refs", {"peel", "ref-prefix refs/heads/main"})));
      // The server leaves an octal depth to Git, whose snapshot this row measures.
      REPOTXN_ASSIGN_OR_RETURN(
          const std::string pack,
          UploadPack(UploadPackCommand("fetch", {"no-progress", "include-tag", "deepen 01",
                                                 absl::StrCat("want ", tip), "done"})));
      return absl::StrContains(listed, tip) && absl::StrContains(pack, "PACK")
                 ? absl::OkStatus()
                 : absl::DataLossError("the fetch returned no pack");
    };
    return RunLoad(1, absl::Minutes(1), step, kDeletionsPerRound);
  }

  absl::StatusOr<int64_t> ListByProtocol() {
    REPOTXN_ASSIGN_OR_RETURN(
        const std::string listed,
        UploadPack(UploadPackCommand("ls-refs", {"peel", "ref-prefix refs/"})));
    return std::count(listed.begin(), listed.end(), '\n');
  }

  LoadResult TimeListing(const std::function<absl::StatusOr<int64_t>()>& list) const {
    LoadResult result{.done = live_refs()};
    AddTo(&result, [&] { return CheckCount(list()); });
    return result;
  }

 protected:
  absl::Status MakeFiles(const std::string& directory) const {
    REPOTXN_RETURN_IF_ERROR(MakePacked(*history_, directory, refs_));
    return RunGit({"--git-dir=" + directory, "update-ref", "refs/heads/main",
                   history_->commits.back().ToHex()})
        .status();
  }
  int64_t deleted() const { return deleted_; }
  absl::Status CheckCount(const absl::StatusOr<int64_t>& found) const {
    if (!found.ok() || *found == live_refs()) return found.status();
    return absl::DataLossError(absl::StrCat("found ", *found, " refs, expected ", live_refs()));
  }

 private:
  virtual absl::Status BeginUpdates(int threads) = 0;
  virtual absl::Status Set(int thread, const std::string& name, const ObjectId& oid) = 0;
  virtual absl::Status EndUpdates() = 0;
  virtual absl::Status Delete(const std::string& name) = 0;
  virtual absl::StatusOr<std::string> UploadPack(const std::string& request) = 0;

  int64_t Spread(int64_t n) const { return n * kRefStride % (refs_ / 2) * 2; }
  int64_t live_refs() const { return refs_ + 1 - deleted_; }

  const History* const history_;
  const int64_t refs_;
  std::atomic<int64_t> updated_{0};
  int64_t deleted_ = 0;
};

class StoreSubject final : public RefsSubject {
 public:
  StoreSubject(const History* history, int64_t refs, RefFormat format)
      : RefsSubject(history, refs), format_(format) {}

  absl::Status Make(const std::string& directory) override {
    root_ = directory;
    REPOTXN_ASSIGN_OR_RETURN(
        ours_, Adopt(root_, Options(), [this](const std::string& at) { return MakeFiles(at); }));
    const auto migrate = [this](txn::Transaction& txn) {
      return txn.SetRefFormat(ours_.id, format_);
    };
    REPOTXN_RETURN_IF_ERROR(ours_.store->Run({}, migrate).status);
    return Reopen();
  }

  // Afterwards no ref is in memory.
  absl::Status Reopen() {
    REPOTXN_RETURN_IF_ERROR(Close());
    REPOTXN_ASSIGN_OR_RETURN(ours_.store, txn::Store::Open(root_, Options()));
    protocol::ServerOptions options;
    options.push.allows_anonymous = true;
    options.fetch.cache_bytes_max = 0;
    server_ = std::make_unique<protocol::Server>(ours_.store.get(), options);
    return absl::OkStatus();
  }

  absl::Status Finish() override {
    REPOTXN_RETURN_IF_ERROR(Close());
    if (snapshots_ < deleted()) return absl::InternalError("some fetches did not run Git");
    REPOTXN_RETURN_IF_ERROR(RunGit({"--git-dir=" + ours_.directory, "refs", "verify"}).status());
    return CheckCount(CountRefs(ours_.directory));
  }

  absl::StatusOr<int64_t> List() override {
    REPOTXN_ASSIGN_OR_RETURN(const auto transaction, ours_.store->Begin({}));
    REPOTXN_ASSIGN_OR_RETURN(const auto listed, transaction->ListRefs(ours_.id, ""));
    return std::ssize(listed);
  }

 private:
  // Neither side runs housekeeping, and the refs stay in memory while the other side is measured.
  static txn::StoreOptions Options() {
    txn::StoreOptions options;
    options.housekeeping_interval = absl::ZeroDuration();
    options.scrub_interval = absl::ZeroDuration();
    options.unused_repositories_kept = absl::Hours(1);
    return options;
  }

  absl::Status Close() {
    server_.reset();
    snapshots_ += ours_.store->Metrics().snapshots_made;
    REPOTXN_RETURN_IF_ERROR(ours_.store->Close());
    ours_.store.reset();
    return absl::OkStatus();
  }

  absl::Status Write(const std::string& name, const refs::RefValue& value) {
    const refs::RefUpdate update{.name = refs::RefName::Literal(name), .value = value};
    const auto body = [&](txn::Transaction& txn) { return txn.UpdateRef(ours_.id, update); };
    return ours_.store->Run({}, body).status;
  }

  absl::Status BeginUpdates(int /*threads*/) override { return SyncFileSystem(root_); }
  absl::Status Set(int /*thread*/, const std::string& name, const ObjectId& oid) override {
    return Write(name, refs::RefValue::Object(oid));
  }
  absl::Status EndUpdates() override { return ours_.store->Checkpoint(); }
  absl::Status Delete(const std::string& name) override {
    return Write(name, refs::RefValue::Absent());
  }
  absl::StatusOr<std::string> UploadPack(const std::string& request) override {
    protocol::StringStream stream(request);
    REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse("bench/r"));
    REPOTXN_RETURN_IF_ERROR(
        server_->ServeStateless({.path = path, .version = protocol::Version::kV2}, stream).status);
    return stream.output();
  }

  const RefFormat format_;
  std::string root_;
  Adopted ours_;
  std::unique_ptr<protocol::Server> server_;
  int64_t snapshots_ = 0;
};

class GitSubject final : public RefsSubject {
 public:
  using RefsSubject::RefsSubject;

  absl::Status Make(const std::string& directory) override {
    directory_ = directory;
    REPOTXN_RETURN_IF_ERROR(MakeFiles(directory));
    REPOTXN_RETURN_IF_ERROR(RunGit({At(), "refs", "migrate", "--ref-format=reftable"}).status());
    // Writers wait for the lock of the stack instead of failing. Nothing here needs the object
    // index, which would slow down compaction.
    for (const auto& [key, value] : {std::pair("reftable.lockTimeout", "60000"),
                                     std::pair("reftable.indexObjects", "false")}) {
      REPOTXN_RETURN_IF_ERROR(RunGit({At(), "config", key, value}).status());
    }
    return RunGit({At(), "pack-refs", "--all"}).status();
  }

  absl::Status Finish() override { return CheckCount(CountRefs(directory_)); }

  absl::StatusOr<int64_t> List() override {
    REPOTXN_ASSIGN_OR_RETURN(const std::string listed,
                             RunGit({At(), "for-each-ref", "--format=%(objectname) %(refname)"}));
    return std::count(listed.begin(), listed.end(), '\n');
  }

 private:
  std::string At() const { return "--git-dir=" + directory_; }

  absl::Status BeginUpdates(int threads) override {
    while (std::ssize(sessions_) < threads) {
      REPOTXN_ASSIGN_OR_RETURN(sessions_.emplace_back(), UpdateRefSession::Start(directory_));
    }
    return SyncFileSystem(directory_);
  }
  absl::Status Set(int thread, const std::string& name, const ObjectId& oid) override {
    return sessions_[static_cast<size_t>(thread)]->Set({name}, oid);
  }
  absl::Status EndUpdates() override { return absl::OkStatus(); }
  absl::Status Delete(const std::string& name) override {
    if (sessions_.empty()) REPOTXN_RETURN_IF_ERROR(BeginUpdates(1));
    return Set(0, name, ObjectId::Zero(ObjectFormat::kSha1));
  }
  absl::StatusOr<std::string> UploadPack(const std::string& request) override {
    return RunGit({"upload-pack", "--stateless-rpc", directory_}, request,
                  {"GIT_PROTOCOL=version=2"});
  }

  std::string directory_;
  std::vector<std::unique_ptr<UpdateRefSession>> sessions_;
};

class ReftableBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    const char* const git = std::getenv("REPOTXN_CURRENT_GIT");
    if (git == nullptr || *git == '\0') {
      absl::FPrintF(stderr, "skipped: REPOTXN_CURRENT_GIT does not name a current Git\n");
      return std::vector<Question>();
    }
    REPOTXN_RETURN_IF_ERROR(objects::SetGitProgram(git));
    UseGitProgram(git);
    REPOTXN_ASSIGN_OR_RETURN(const std::string version, RunGit({"version"}));
    absl::PrintF("both sides use %s", version);
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), kHistoryCommits));
    subjects_ = {{"Reftable", &ours_}, {"Git", &git_}, {"Few", &few_}, {"Files", &files_}};
    for (const auto& [name, subject] : subjects_) {
      REPOTXN_RETURN_IF_ERROR(subject->Make(Directory(name)));
      // So that the first measurement does not load the refs.
      REPOTXN_RETURN_IF_ERROR(subject->List().status());
    }
    RegisterAll();
    return Questions();
  }

  absl::Status Finish() override {
    for (const auto& [name, subject] : subjects_) REPOTXN_RETURN_IF_ERROR(subject->Finish());
    return absl::OkStatus();
  }

 private:
  int64_t refs() const { return options().quick ? 100'000 : 1'000'000; }

  void RegisterAll() {
    for (const auto& [name, each] : {subjects_[0], subjects_[1]}) {
      RefsSubject* const subject = each;
      for (const int threads : {1, kManyThreads}) {
        Register(absl::StrCat(name, "Update/threads:", threads), [this, subject, threads](auto&) {
          return subject->Update(threads, Length(3, 0.3));
        });
      }
      Register(name + "List", [subject](auto&) {
        return subject->TimeListing([subject] { return subject->List(); });
      });
      Register(name + "LsRefs", [subject](auto&) {
        return subject->TimeListing([subject] { return subject->ListByProtocol(); });
      });
    }
    Register("ReftableFirstLsRefs", [this](auto&) {
      if (absl::Status opened = ours_.Reopen(); !opened.ok()) return LoadResult{.status = opened};
      return ours_.TimeListing([this] { return ours_.ListByProtocol(); });
    });
    for (const auto& [name, each] : subjects_) {
      Register(name + "DeleteThenFetch",
               [subject = each](auto&) { return subject->DeleteThenFetch(); });
    }
  }

  std::vector<Question> Questions() const {
    const std::string among = absl::StrCat(" among ", refs(), " in reftables");
    const std::string cycle = "deletion of a ref, then a fetch," + among;
    std::vector<Question> questions;
    for (const int threads : {1, kManyThreads}) {
      questions.push_back({absl::StrCat("durable updates by ", threads, " threads", among), "/s",
                           absl::StrCat("ReftableUpdate/threads:", threads),
                           "git update-ref --stdin", absl::StrCat("GitUpdate/threads:", threads)});
    }
    const char* const upload_pack = "git upload-pack";
    questions.insert(
        questions.end(),
        {{"ListRefs of all" + among, "refs/s", "ReftableList", "git for-each-ref", "GitList"},
         {"ls-refs of all" + among, "refs/s", "ReftableLsRefs", upload_pack, "GitLsRefs"},
         {"the same, first after opening", "refs/s", "ReftableFirstLsRefs", upload_pack,
          "GitLsRefs"},
         {cycle, "/s", "ReftableDeleteThenFetch", absl::StrCat("repotxn among ", kFewRefs),
          "FewDeleteThenFetch"},
         {cycle, "/s", "ReftableDeleteThenFetch", "repotxn with files", "FilesDeleteThenFetch"},
         {cycle, "/s", "ReftableDeleteThenFetch", "git update-ref, upload-pack",
          "GitDeleteThenFetch"}});
    return questions;
  }

  History history_;
  StoreSubject ours_{&history_, refs(), RefFormat::kReftable};
  StoreSubject few_{&history_, kFewRefs, RefFormat::kReftable};
  StoreSubject files_{&history_, refs(), RefFormat::kFiles};
  GitSubject git_{&history_, refs()};
  std::vector<std::pair<std::string, RefsSubject*>> subjects_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ReftableBench>(argc, argv);
}
