// How many times a second can people run `git push`, end to end, against repotxnd and against `git
// http-backend`?
//
// Stock Git on both ends of the peer, and as the client of ours: each push is a `git push` of one
// new commit to a branch of its own, with all that the client does. Most of the time is the
// client's; what the server alone does is asked by busy_bench.py. Both servers sync what they write
// (git_server.h). At the end both must show the same refs.
#include <algorithm>
#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/git_peer.h"
#include "bench/support/git_server.h"
#include "bench/support/load.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr int kManyClients = 16;
constexpr char kRepository[] = "r";

// A repository with branches b1 to b`branches`, each one commit on top of main.
absl::Status MakeClient(const std::string& directory, int64_t branches) {
  std::string stream;
  for (int64_t n = 0; n <= branches; ++n) {
    const std::string text = absl::StrCat("branch ", n, "\n");
    absl::StrAppend(&stream, "commit refs/heads/", n == 0 ? "main" : absl::StrCat("b", n),
                    "\ncommitter A <a@example.org> ", 1'700'000'000 + n, " +0000\ndata ",
                    text.size(), "\n", text, n == 0 ? "" : "from refs/heads/main\n",
                    "M 644 inline file\ndata ", text.size(), "\n", text, "\n");
  }
  REPOTXN_RETURN_IF_ERROR(RunGit({"init", "-q", "--bare", "-b", "main", directory}).status());
  return RunGit({"--git-dir=" + directory, "fast-import", "--quiet"}, stream).status();
}

class GitPushBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_RETURN_IF_ERROR(MakeClient(client_, 2 * PushesOfRound(kManyClients) * options().rounds));
    REPOTXN_ASSIGN_OR_RETURN(ours_.server, StartOurServer(Directory("store")));
    REPOTXN_ASSIGN_OR_RETURN(stock_.server, StartStockServer(Directory("stock")));
    REPOTXN_ASSIGN_OR_RETURN(keeping_packs_.server,
                             StartStockServer(Directory("packs"), /*keeps_packs=*/true));
    for (Side* const side : {&ours_, &stock_, &keeping_packs_}) {
      REPOTXN_RETURN_IF_ERROR(side->server->Create(kRepository));
      REPOTXN_RETURN_IF_ERROR(Push(*side, "+refs/heads/main"));
    }
    std::vector<Question> questions;
    for (const int clients : {1, kManyClients}) {
      const std::string n = absl::StrCat("/clients:", clients);
      Register("GitPush" + n, [=, this](auto&) { return Measure(clients, &ours_); });
      Register("GitPushToHttpBackend" + n, [=, this](auto&) { return Measure(clients, &stock_); });
      Register("GitPushKeepingPacks" + n, [=, this](auto&) { return Measure(clients, &keeping_packs_); });
      const std::string text =
          absl::StrCat("git push of one commit, end to end, ", clients, clients == 1 ? " client" : " clients");
      questions.push_back(
          {text, "/s", "GitPush" + n, "git http-backend, fsyncMethod=batch", "GitPushToHttpBackend" + n});
      questions.push_back({text, "/s", "GitPush" + n, "git http-backend, unpackLimit=1", "GitPushKeepingPacks" + n});
    }
    return questions;
  }
  absl::Status Finish() override {
    std::vector<std::string> refs;
    for (Side* const side : {&ours_, &stock_, &keeping_packs_}) {
      REPOTXN_RETURN_IF_ERROR(side->server->Stop());
      const std::string at = "--git-dir=" + side->server->Directory(kRepository);
      REPOTXN_RETURN_IF_ERROR(RunGit({at, "fsck", "--strict"}).status());
      REPOTXN_ASSIGN_OR_RETURN(refs.emplace_back(), RunGit({at, "for-each-ref"}));
      if (refs.back() != refs.front()) return absl::DataLossError("the repositories differ");
    }
    return absl::OkStatus();
  }

 private:
  struct Side {
    std::unique_ptr<GitServer> server;
    std::atomic<int64_t> pushed{0};
  };

  // At least one a client.
  int64_t PushesOfRound(int clients) const {
    return std::max<int64_t>(clients, static_cast<int64_t>(10 * absl::ToDoubleSeconds(Length(4, 0.8))));
  }
  absl::Status Push(const Side& side, const std::string& ref) const {
    return RunGit({"--git-dir=" + client_, "push", "-q", side.server->UrlOf(kRepository), ref})
        .status();
  }
  LoadResult Measure(int clients, Side* side) const {
    if (absl::Status maintained = side->server->Maintain(); !maintained.ok()) return {.status = maintained};
    return RunLoad(
        clients, absl::InfiniteDuration(),
        [&](int, int64_t) { return Push(*side, absl::StrCat("refs/heads/b", ++side->pushed)); },
        PushesOfRound(clients));
  }

  const std::string client_ = Directory("client.git");
  Side ours_;
  Side stock_;
  Side keeping_packs_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::GitPushBench>(argc, argv);
}
