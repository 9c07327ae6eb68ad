// How many pushes of one small commit a second, durable, by 1 and by 16 clients, into one
// repository and into 16?
//
// Both sides are driven alike: the same prepared requests (prepared_push.h), the same number in
// every round, over HTTP to the same HTTP code, a connection a push (git_server.h). Ours is the
// server of repotxnd; the peer hands each request to one `git receive-pack` with core.fsync=all.
//
// After the last round `git fsck` runs over the repositories of both, which must show the same
// refs.
#include <algorithm>
#include <atomic>
#include <cstdio>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/support/git_peer.h"
#include "bench/support/git_server.h"
#include "bench/support/http_client.h"
#include "bench/support/load.h"
#include "bench/support/prepared_push.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

// One server that gets its pushes from so many clients, spread over so many repositories.
class Pushes {
 public:
  Pushes(std::unique_ptr<GitServer> server, int clients, int repositories)
      : server_(std::move(server)), clients_(clients), repositories_(repositories) {}

  LoadResult Measure(int64_t count) {
    if (next_ == 0) {
      for (int i = 0; i < repositories_; ++i) {
        const absl::Status made = server_->Create(absl::StrCat("r", i));
        if (!made.ok()) return {.status = made};
      }
    }
    if (absl::Status maintained = server_->Maintain(); !maintained.ok()) return {.status = maintained};
    const ObjectId parent = FirstPush().commit;
    std::vector<PreparedPush> prepared;
    for (int64_t i = 0; i < count; ++i) prepared.push_back(PushNumber(++next_, parent));
    std::atomic<size_t> taken{0};
    return RunLoad(
        clients_, absl::InfiniteDuration(),
        [&](int, int64_t) {
          const size_t number = taken.fetch_add(1);
          const std::string path = GitServer::PathOf(NameOf(number));
          const PreparedPush& push = prepared[number];
          return JudgePush(PostToGit(server_->port(), path, "git-receive-pack", push.body), push);
        },
        count);
  }
  // The refs of all repositories, each of which is sound.
  absl::StatusOr<std::string> Finish() {
    if (!std::exchange(is_stopped_, true)) REPOTXN_RETURN_IF_ERROR(server_->Stop());
    std::string refs;
    for (int i = 0; next_ > 0 && i < repositories_; ++i) {
      const std::string at = "--git-dir=" + server_->Directory(NameOf(static_cast<size_t>(i)));
      REPOTXN_RETURN_IF_ERROR(RunGit({at, "fsck", "--strict"}).status());
      REPOTXN_ASSIGN_OR_RETURN(const std::string listed, RunGit({at, "for-each-ref"}));
      absl::StrAppend(&refs, listed, "\n");
    }
    return refs;
  }

 private:
  std::string NameOf(size_t number) const {
    return absl::StrCat("r", number % static_cast<size_t>(repositories_));
  }

  const std::unique_ptr<GitServer> server_;
  const int clients_;
  const int repositories_;
  int64_t next_ = 0;
  bool is_stopped_ = false;
};

class PushBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_RETURN_IF_ERROR(Add(1, 1));
    REPOTXN_RETURN_IF_ERROR(Add(16, 1));
    if (!options().quick) REPOTXN_RETURN_IF_ERROR(Add(1, 16));
    REPOTXN_RETURN_IF_ERROR(Add(16, 16));
    return std::move(questions_);
  }
  absl::Status Finish() override {
    for (const auto& [ours, stock] : pairs_) {
      REPOTXN_ASSIGN_OR_RETURN(const std::string refs, ours->Finish());
      REPOTXN_ASSIGN_OR_RETURN(const std::string stock_refs, stock->Finish());
      if (refs != stock_refs) return absl::DataLossError("the repositories differ");
      std::printf("both sides hold the same %td refs and pass git fsck\n",
                  std::count(refs.begin(), refs.end(), '\t'));
    }
    return absl::OkStatus();
  }

 private:
  absl::Status Add(int clients, int repositories) {
    const std::string n = absl::StrCat("/clients:", clients, "/repositories:", repositories);
    const std::string place = Directory(absl::StrCat(clients, "-", repositories));
    const auto count =
        static_cast<int64_t>((clients == 1 ? 50 : 100) * absl::ToDoubleSeconds(Length(4, 0.5)));
    const auto add = [&](const std::string& name, std::unique_ptr<GitServer> server) {
      auto pushes = std::make_shared<Pushes>(std::move(server), clients, repositories);
      Register(name + n, [=](auto&) { return pushes->Measure(std::max<int64_t>(count, clients)); });
      return pushes;
    };
    REPOTXN_ASSIGN_OR_RETURN(auto ours, StartOurServer(place + "-ours"));
    const auto our_pushes = add("DurablePush", std::move(ours));
    const std::string text = absl::StrCat("durable pushes of one commit, ", clients,
                                          clients == 1 ? " client, " : " clients, ", repositories,
                                          repositories == 1 ? " repository" : " repositories");
    for (const bool keeps_packs : {false, true}) {
      const std::string name = keeps_packs ? "GitReceivePackKeepingPacks" : "GitReceivePack";
      REPOTXN_ASSIGN_OR_RETURN(
          auto stock, StartStockServer(absl::StrCat(place, "-", name), StockKind::kPreparedRequests, keeps_packs));
      pairs_.emplace_back(our_pushes, add(name, std::move(stock)));
      questions_.push_back({text, "/s", "DurablePush" + n,
                            keeps_packs ? "git receive-pack, unpackLimit=1" : "git receive-pack, fsyncMethod=batch",
                            name + n});
    }
    return absl::OkStatus();
  }

  std::vector<std::pair<std::shared_ptr<Pushes>, std::shared_ptr<Pushes>>> pairs_;
  std::vector<Question> questions_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::PushBench>(argc, argv);
}
