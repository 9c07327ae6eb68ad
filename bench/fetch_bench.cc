// How many fetches a second, beside commits?
//
// Four clients fetch the same commit of one repository again and again, alone, and while another
// pushes a new branch twenty times a second. Both sides get the same bytes over HTTP
// (git_server.h): a request of protocol 0 that stands ready, answered by repotxnd or by one `git
// upload-pack`. The pushes come at the same pace on both sides, so that both have as many refs.
#include <atomic>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "bench/support/git_server.h"
#include "bench/support/http_client.h"
#include "bench/support/load.h"
#include "bench/support/prepared_push.h"
#include "bench/support/program.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr char kRepository[] = "r";
constexpr int kFetchers = 4;
constexpr int kPushesASecond = 20;

std::string PktLine(const std::string& text) {
  return absl::StrFormat("%04x", text.size() + 4) + text;
}

// Asks for a commit with all that it needs; the client has nothing.
std::string FetchRequest(const ObjectId& commit) {
  return absl::StrCat(
      PktLine(absl::StrCat("want ", commit.ToHex(), " side-band-64k ofs-delta no-progress\n")),
      "0000", PktLine("done\n"));
}

struct Side {
  std::unique_ptr<GitServer> server;
  int64_t pushed = 0;
};

absl::Status Fetch(const Side& side, const std::string& request) {
  REPOTXN_ASSIGN_OR_RETURN(
      const std::string answer,
      PostToGit(side.server->port(), GitServer::PathOf(kRepository), "git-upload-pack", request));
  return answer.find("PACK") != std::string::npos
             ? absl::OkStatus()
             : absl::UnknownError("a fetch got no pack: " + answer);
}

absl::Status PushNext(Side* side) {
  const PreparedPush push = PushNumber(++side->pushed, FirstPush().commit);
  return JudgePush(PostToGit(side->server->port(), GitServer::PathOf(kRepository),
                             "git-receive-pack", push.body),
                   push);
}

class FetchBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    REPOTXN_ASSIGN_OR_RETURN(ours_.server, StartOurServer(Directory("store")));
    REPOTXN_ASSIGN_OR_RETURN(stock_.server,
                             StartStockServer(Directory("stock"), StockKind::kPreparedRequests));
    for (const Side* const side : {&ours_, &stock_}) {
      REPOTXN_RETURN_IF_ERROR(side->server->Create(kRepository));
    }
    Register("FetchAlone", [this](auto&) { return Alone(ours_); });
    Register("GitUploadPackAlone", [this](auto&) { return Alone(stock_); });
    Register("FetchBesidePushes", [this](auto& state) { return BesidePushes(&ours_, state); });
    Register("GitUploadPackBesidePushes",
             [this](auto& state) { return BesidePushes(&stock_, state); });
    const std::string text = absl::StrCat("fetches of one commit, ", kFetchers, " clients");
    return std::vector<Question>{
        {text, "/s", "FetchAlone", "git upload-pack", "GitUploadPackAlone"},
        {absl::StrCat(text, ", beside ", kPushesASecond, " pushes a second"), "/s",
         "FetchBesidePushes", "git upload-pack beside git receive-pack",
         "GitUploadPackBesidePushes"}};
  }
  absl::Status Finish() override {
    REPOTXN_RETURN_IF_ERROR(ours_.server->Stop());
    return stock_.server->Stop();
  }

 private:
  LoadResult Alone(const Side& side) const {
    if (absl::Status maintained = side.server->Maintain(); !maintained.ok()) return {.status = maintained};
    return RunLoad(kFetchers, Length(3, 0.5), [&](int, int64_t) { return Fetch(side, request_); });
  }
  // Counter: pushes_a_second, how many of those that were due were done.
  LoadResult BesidePushes(Side* side, benchmark::State& state) const {
    if (absl::Status maintained = side->server->Maintain(); !maintained.ok()) return {.status = maintained};
    const int64_t before = side->pushed;
    const absl::Time start = absl::Now();
    LoadResult result =
        RunLoad(kFetchers + 1, Length(3, 0.5), [&](int thread, int64_t number) -> absl::Status {
          if (thread < kFetchers) return Fetch(*side, request_);
          absl::SleepFor(start + number * absl::Seconds(1) / kPushesASecond - absl::Now());
          return PushNext(side);
        });
    const int64_t pushes = side->pushed - before;
    result.done -= pushes;
    state.counters["pushes_a_second"] =
        static_cast<double>(pushes) / absl::ToDoubleSeconds(result.elapsed);
    return result;
  }

  const std::string request_ = FetchRequest(FirstPush().commit);
  Side ours_;
  Side stock_;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::FetchBench>(argc, argv);
}
