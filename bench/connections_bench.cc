// What do 10,000 idle and 2,000 slow connections cost a push, and do 500 simultaneous clones all
// succeed?
//
// The baseline is the same repotxnd without those connections. The slow ones are a third each of
// incomplete request heads, pushes whose body trickles in, and clones that are hardly read.
#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <csignal>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "bench/support/git_peer.h"
#include "bench/support/http_client.h"
#include "bench/support/load.h"
#include "bench/support/prepared_push.h"
#include "bench/support/program.h"
#include "bench/support/server_process.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"

namespace repotxn::bench {
namespace {

constexpr size_t kClonedBytes = 512 << 10;

// Connections that make a little progress every second, until it is destroyed.
class Crowd {
 public:
  absl::Status Gather(int port, int idle, int slow, const std::string& commit) {
    for (int i = 0; i < idle; ++i) REPOTXN_RETURN_IF_ERROR(Add(port, "", &idle_));
    const std::string want = absl::StrCat("0032want ", commit, "\n00000009done\n");
    const std::array<std::string, 3> requests = {
        "GET /healthz HTTP/1.1\r\nX-Slow: ", PostHead("git-receive-pack", 1 << 20),
        PostHead("git-upload-pack", want.size()) + want};
    for (size_t i = 0; i < static_cast<size_t>(slow); ++i) {
      REPOTXN_RETURN_IF_ERROR(Add(port, requests[i % 3], i % 3 == 2 ? &readers_ : &writers_));
    }
    for (const storage::OwnedDescriptor& reader : readers_) {
      std::string status(12, '\0');
      recv(reader.get(), status.data(), status.size(), MSG_WAITALL);
      if (status != "HTTP/1.1 200") return absl::UnavailableError("a slow clone got " + status);
    }
    absl::SleepFor(absl::Seconds(3));  // Lets the last clones be packed.
    trickler_ = std::jthread([this](const std::stop_token& stop) { Trickle(stop); });
    return absl::OkStatus();
  }

  absl::Status CheckAllOpen() const {
    for (const Sockets* sockets : {&idle_, &writers_, &readers_}) {
      for (const storage::OwnedDescriptor& socket : *sockets) {
        pollfd item = {socket.get(), POLLRDHUP, 0};
        if (poll(&item, 1, 0) != 0) return absl::UnavailableError("the server closed a connection");
      }
    }
    return absl::OkStatus();
  }

 private:
  using Sockets = std::vector<storage::OwnedDescriptor>;

  static std::string PostHead(const char* service, size_t length) {
    return absl::StrFormat(
        "POST /large.git/%s HTTP/1.1\r\nContent-Type: application/x-%s-request\r\n"
        "Content-Length: %d\r\n\r\n",
        service, service, length);
  }

  static absl::Status Add(int port, const std::string& bytes, Sockets* sockets) {
    const int fd = sockets->emplace_back(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)).get();
    const int window = 4096;
    setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &window, sizeof(window));
    const sockaddr_in address = {
        AF_INET, htons(static_cast<uint16_t>(port)), {htonl(INADDR_LOOPBACK)}, {}};
    if (connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) != 0) {
      return absl::UnavailableError("cannot connect; is `ulimit -Hn` at least 20000?");
    }
    return storage::WriteDescriptor(fd, bytes);
  }

  void Trickle(const std::stop_token& stop) const {
    constexpr size_t kSlices = 50;
    std::array<char, 1024> buffer = {};
    for (size_t slice = 0; !stop.stop_requested(); slice = (slice + 1) % kSlices) {
      for (size_t i = slice; i < writers_.size(); i += kSlices) {
        send(writers_[i].get(), "0", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
      }
      for (size_t i = slice; i < readers_.size(); i += kSlices) {
        recv(readers_[i].get(), buffer.data(), buffer.size(), MSG_DONTWAIT);
      }
      absl::SleepFor(absl::Seconds(1) / kSlices);
    }
  }

  Sockets idle_;
  Sockets writers_;
  Sockets readers_;
  std::jthread trickler_;
};

class ConnectionsBench final : public Program {
 public:
  using Program::Program;

  absl::StatusOr<std::vector<Question>> Prepare() override {
    storage::RaiseDescriptorsMax();
    REPOTXN_ASSIGN_OR_RETURN(
        server_,
        ServerProcess::Start(Directory("store"), {"--create-on-push", "--idle-timeout", "600s",
                                                  "--access-log", Directory("access.log")}));
    REPOTXN_RETURN_IF_ERROR(Push("/small.git", FirstPush()));
    REPOTXN_ASSIGN_OR_RETURN(const std::string commit, PushLargeCommit());
    const int idle = 10'000 / scale();
    const int slow = 2'000 / scale();
    Register("QuietPush", [this](benchmark::State& state) {
      absl::SleepFor(absl::Seconds(2));  // The server closes the last round's connections.
      return MeasurePushes(state);
    });
    Register("CrowdedPush", [=, this](benchmark::State& state) {
      Crowd crowd;
      const absl::Status gathered = crowd.Gather(server_.port(), idle, slow, commit);
      if (!gathered.ok()) return LoadResult{.status = gathered};
      LoadResult result = MeasurePushes(state);
      result.status.Update(crowd.CheckAllOpen());
      return result;
    });
    const std::string beside = absl::StrCat(" beside ", idle, " idle and ", slow, " slow clients");
    return std::vector<Question>{
        {"a push" + beside, "ms", "CrowdedPush", "without them", "QuietPush", "push_ms"}};
  }

  absl::Status Finish() override {
    PrintUsage("beside the idle and slow clients");
    const int clones = 500 / scale();
    const std::string url = Url("/small.git");
    std::vector<std::unique_ptr<storage::ChildProcess>> clients;
    // Holds the server until every client has started, so that they really arrive together.
    kill(server_.pid(), SIGSTOP);
    for (int i = 0; i < clones; ++i) {
      auto client = storage::ChildProcess::Start(
          GitCommand({"clone", "-q", "--bare", url, Directory(absl::StrCat("clone-", i))}));
      if (client.ok()) clients.push_back(*std::move(client));
    }
    absl::SleepFor(absl::Seconds(10) / scale());
    kill(server_.pid(), SIGCONT);
    const absl::Time begun = absl::Now();
    int succeeded = 0;
    for (const auto& client : clients) {
      const auto ended = client->Wait(absl::Minutes(10));
      succeeded += ended.ok() && ended->ok() ? 1 : 0;
    }
    absl::PrintF("%d of %d simultaneous clones succeeded, in %.1f s\n", succeeded, clones,
                 absl::ToDoubleSeconds(absl::Now() - begun));
    PrintUsage("after the clones");
    if (succeeded != clones) return absl::UnavailableError("a clone failed");
    return server_.Stop();
  }

 private:
  int scale() const { return options().quick ? 10 : 1; }
  std::string Url(const char* path) const {
    return absl::StrCat("http://127.0.0.1:", server_.port(), path);
  }

  void PrintUsage(const char* when) const {
    absl::PrintF("server %s: peak RSS %.0f MiB, %.0f threads\n", when,
                 ProcessStatus(server_.pid(), "VmHWM") / 1024,
                 ProcessStatus(server_.pid(), "Threads"));
  }

  absl::Status Push(const std::string& path, const PreparedPush& push) const {
    return JudgePush(PostToGit(server_.port(), path, "git-receive-pack", push.body), push);
  }

  // Each measurement pushes to a new repository, so that all do the same work.
  LoadResult MeasurePushes(benchmark::State& state) {
    const std::string path = absl::StrCat("/pushed-", ++repositories_, ".git");
    const PreparedPush first = FirstPush();
    if (const absl::Status created = Push(path, first); !created.ok()) return {.status = created};
    std::vector<PreparedPush> pushes(static_cast<size_t>(1000 / scale()));
    int64_t number = 0;
    for (PreparedPush& push : pushes) push = PushNumber(++number, first.commit);
    LoadResult result = RunLoad(
        1, absl::InfiniteDuration(),
        [&](int, int64_t i) { return Push(path, pushes[static_cast<size_t>(i)]); }, number);
    state.counters["push_ms"] =
        absl::ToDoubleMilliseconds(result.elapsed) / static_cast<double>(number);
    return result;
  }

  // Returns the id of a commit that is too large for the socket buffers.
  absl::StatusOr<std::string> PushLargeCommit() const {
    std::mt19937 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp)
    std::string noise(kClonedBytes, '\0');
    for (char& byte : noise) byte = static_cast<char>(random());
    const std::string at = "--git-dir=" + Directory("large.git");
    REPOTXN_RETURN_IF_ERROR(RunGit({at, "init", "-q", "--bare"}).status());
    REPOTXN_RETURN_IF_ERROR(
        RunGit({at, "fast-import", "--quiet"},
               absl::StrCat("commit refs/heads/main\ncommitter A <a@example.org> 0 +0000\ndata 0\n",
                            "M 644 inline noise\ndata ", noise.size(), "\n", noise, "\n"))
            .status());
    REPOTXN_RETURN_IF_ERROR(RunGit({at, "push", "-q", Url("/large.git"), "main"}).status());
    REPOTXN_ASSIGN_OR_RETURN(const std::string id, RunGit({at, "rev-parse", "main"}));
    return std::string(absl::StripAsciiWhitespace(id));
  }

  ServerProcess server_;
  int repositories_ = 0;
};

}  // namespace
}  // namespace repotxn::bench

int main(int argc, char** argv) {
  return repotxn::bench::RunProgram<repotxn::bench::ConnectionsBench>(argc, argv);
}
