// How long does a clone take after 2,000 pushes of one small commit each, beside a clone of the
// same repository freshly repacked?
//
// Both are served by repotxnd. The pushes come over HTTP from 16 clients; then the server stops,
// Git copies the repository and packs it into one pack with a bitmap, and that copy is adopted
// beside the first. What the pushes left behind, many packs at the worst, is the whole difference.
#include <algorithm>
#include <atomic>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/git_peer.h"
#include "bench/support/git_server.h"
#include "bench/support/http_client.h"
#include "bench/support/load.h"
#include "bench/support/prepared_push.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"
#include "txn/store.h"

namespace repotxn::bench {
namespace {

namespace fs = std::filesystem;

constexpr int kPushers = 16;
constexpr int kClones = 3;  // a round; the time is that of one

class CloneBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(server_, StartOurServer(root_));
    REPOTXN_RETURN_IF_ERROR(server_->Create("pushed"));
    REPOTXN_RETURN_IF_ERROR(PushMany());
    REPOTXN_RETURN_IF_ERROR(server_->Stop());
    REPOTXN_RETURN_IF_ERROR(AdoptRepackedCopy());
    REPOTXN_ASSIGN_OR_RETURN(server_, StartOurServer(root_));
    Register("CloneAfterPushes", [this](auto&) { return Clone("pushed"); });
    Register("CloneRepacked", [this](auto&) { return Clone("repacked"); });
    return std::vector<Question>{{absl::StrCat("git clone after ", pushes(), " pushes"), "ms",
                                  "CloneAfterPushes", "the same repository, freshly repacked",
                                  "CloneRepacked", kMilliseconds}};
  }
  absl::Status Finish() override { return server_->Stop(); }

 private:
  int64_t pushes() const { return options().quick ? 500 : 2'000; }

  absl::Status PushMany() const {
    const ObjectId parent = FirstPush().commit;
    std::atomic<int64_t> taken{0};
    return RunLoad(
               kPushers, absl::InfiniteDuration(),
               [&](int, int64_t) {
                 const PreparedPush push = PushNumber(++taken, parent);
                 return JudgePush(PostToGit(server_->port(), GitServer::PathOf("pushed"),
                                            "git-receive-pack", push.body),
                                  push);
               },
               pushes())
        .status;
  }
  absl::Status AdoptRepackedCopy() const {
    const std::string copy = root_ + "/incoming/repacked.git";
    fs::create_directories(root_ + "/incoming");
    REPOTXN_RETURN_IF_ERROR(
        RunGit({"clone", "-q", "--mirror", "--no-local", server_->Directory("pushed"), copy})
            .status());
    REPOTXN_RETURN_IF_ERROR(RunGit({"--git-dir=" + copy, "repack", "-adfbq"}).status());
    REPOTXN_RETURN_IF_ERROR(RunGit({"--git-dir=" + copy, "remote", "remove", "origin"}).status());
    REPOTXN_ASSIGN_OR_RETURN(const auto store, txn::Store::Open(root_, {}));
    REPOTXN_RETURN_IF_ERROR(
        store->Adopt("incoming/repacked.git", *txn::RepositoryPath::Parse("bench/repacked"), {})
            .status());
    return store->Close();
  }
  LoadResult Clone(const std::string& name) const {
    const std::string copy = Directory("clone.git");
    LoadResult result{.done = 1};
    for (int i = 0; i < kClones; ++i) {
      AddTo(&result, [&] {
        return RunGit({"clone", "-q", "--bare", server_->UrlOf(name), copy}).status();
      });
      if (result.status.ok()) result.status = Check(copy);
      fs::remove_all(copy);
    }
    result.elapsed /= kClones;
    return result;
  }
  absl::Status Check(const std::string& copy) const {
    REPOTXN_ASSIGN_OR_RETURN(const std::string listed,
                             RunGit({"--git-dir=" + copy, "for-each-ref", "--format=;"}));
    const int64_t found = std::count(listed.begin(), listed.end(), ';');
    if (found == pushes() + 1) return absl::OkStatus();
    return absl::DataLossError(absl::StrCat(found, " refs after ", pushes(), " pushes"));
  }

  const std::string root_ = Directory("store");
  std::unique_ptr<GitServer> server_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::CloneBench>(argc, argv);
}
