// What does a durable transaction of more than one ref cost: 10 refs, 1,000 refs, a file of 4 KiB
// that travels in the log entry, one of 1 MiB that travels beside it, and one ref in each of ten
// repositories?
//
// One committer; the clock stops only when all of it is written into the repositories and a
// checkpoint has been taken. Peers: the same refs in one transaction of `git update-ref --stdin`,
// refs synced; a file replaced by hand, it and its directory synced; and, since Git has no
// transaction over repositories, ten of its transactions, one a repository.
#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/bench_store.h"
#include "bench/support/disk.h"
#include "bench/support/git_peer.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr int kRepositories = 10;

std::vector<std::string> Branches(int count) {
  std::vector<std::string> names;
  for (int i = 0; i < count; ++i) names.push_back(absl::StrCat("refs/heads/t", i));
  return names;
}

// Differs from the one before it.
std::string Content(int64_t number, size_t bytes) {
  std::string content = absl::StrCat(number, " ");
  content.resize(bytes, 'x');
  return content;
}

class TransactionBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(history_, MakeHistory(Directory("history.git"), 256));
    REPOTXN_ASSIGN_OR_RETURN(store_,
                             BenchStore::Make(&history_, Directory("store"), kRepositories));
    for (int i = 0; i < kRepositories; ++i) {
      const std::string directory = Directory(absl::StrCat("git-", i, ".git"));
      REPOTXN_RETURN_IF_ERROR(MakeRepository(history_, directory));
      REPOTXN_ASSIGN_OR_RETURN(auto session, UpdateRefSession::Start(directory));
      git_.push_back(std::move(session));
    }
    std::filesystem::create_directories(Directory("files"));
    for (const int refs : {10, 1000}) AddRefs(refs);
    AddFile("InlinedFile", "a file of 4 KiB", 4 << 10);
    AddFile("PayloadFile", "a file of 1 MiB", 1 << 20);
    AddRepositories();
    return std::move(questions_);
  }
  absl::Status Finish() override { return store_->Close(); }

 private:
  using Body = std::function<absl::Status(txn::Transaction& txn, int64_t number)>;

  void AddOurs(const std::string& name, const Body& body) {
    Register(name, [this, body](auto&) {
      LoadResult result = RunLoad(1, Length(3, 0.2), [&](int, int64_t) {
        const int64_t number = ++number_;
        return store_->store()
            .Run({}, [&](txn::Transaction& txn) { return body(txn, number); })
            .status;
      });
      AddTo(&result, [&] { return store_->store().Checkpoint(); });
      return result;
    });
  }
  void AddPeer(const std::string& name, const std::function<absl::Status(int64_t)>& transact) {
    Register(name, [this, transact](auto&) {
      return RunLoad(1, Length(3, 0.2), [&](int, int64_t) { return transact(++number_); });
    });
  }
  absl::Status SetRefs(txn::Transaction& txn, int repository, const std::vector<std::string>& names,
                       int64_t number) const {
    for (const std::string& name : names) {
      REPOTXN_RETURN_IF_ERROR(txn.UpdateRef(
          store_->id(repository), {.name = refs::RefName::Literal(name),
                                   .value = refs::RefValue::Object(store_->Commit(number))}));
    }
    return absl::OkStatus();
  }

  void AddRefs(int count) {
    const std::vector<std::string> names = Branches(count);
    const std::string n = absl::StrCat("/refs:", count);
    AddOurs("CommitRefs" + n, [this, names](txn::Transaction& txn, int64_t number) {
      return SetRefs(txn, 0, names, number);
    });
    AddPeer("GitUpdateRefs" + n,
            [this, names](int64_t number) { return git_[0]->Set(names, store_->Commit(number)); });
    questions_.push_back({absl::StrCat("durable transactions of ", count, " refs"), "/s",
                          "CommitRefs" + n, "git update-ref --stdin, refs synced",
                          "GitUpdateRefs" + n});
  }
  void AddFile(const std::string& name, const std::string& text, size_t bytes) {
    AddOurs("Commit" + name, [this, bytes](txn::Transaction& txn, int64_t number) {
      return txn.PutFile(store_->id(0), "info/bench", {.content = Content(number, bytes)});
    });
    AddPeer("Replace" + name, [this, bytes](int64_t number) {
      return ReplaceFile(Directory("files"), "bench", Content(number, bytes), /*sync=*/true);
    });
    questions_.push_back({absl::StrCat("durable transactions of ", text), "/s", "Commit" + name,
                          "write, rename, sync file and directory", "Replace" + name});
  }
  void AddRepositories() {
    AddOurs("CommitInRepositories", [this](txn::Transaction& txn, int64_t number) {
      for (int repository = 0; repository < kRepositories; ++repository) {
        REPOTXN_RETURN_IF_ERROR(SetRefs(txn, repository, {"refs/heads/all"}, number));
      }
      return absl::OkStatus();
    });
    AddPeer("GitUpdateRefInEach", [this](int64_t number) {
      for (const auto& session : git_) {
        REPOTXN_RETURN_IF_ERROR(session->Set({"refs/heads/all"}, store_->Commit(number)));
      }
      return absl::OkStatus();
    });
    questions_.push_back(
        {absl::StrCat("durable transactions over ", kRepositories, " repositories"), "/s",
         "CommitInRepositories", "as many git transactions, one after another",
         "GitUpdateRefInEach"});
  }

  History history_;
  std::unique_ptr<BenchStore> store_;
  std::vector<std::unique_ptr<UpdateRefSession>> git_;
  int64_t number_ = 0;  // of transactions, on both sides: each changes what is there
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::TransactionBench>(argc, argv);
}
