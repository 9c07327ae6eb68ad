#include "tests/support/etcd_cluster.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "storage/clock.h"
#include "storage/os/descriptor.h"
#include "storage/status_macros.h"
#include "tests/daemon/raw_http.h"

namespace repotxn::testing {
namespace {

constexpr absl::Duration kPatience = absl::Seconds(30);
constexpr absl::Duration kAskAgain = absl::Milliseconds(20);

bool IsFree(int port) {
  const storage::OwnedDescriptor listener(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_in address = {};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return bind(listener.get(), reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0;
}

// Nobody listens on the port of a process that is starting or killed, so an abstract socket marks the port as taken.
// scripts/local_cluster.py uses the same names. The result is closed if another test holds the claim.
storage::OwnedDescriptor TryClaim(int port) {
  storage::OwnedDescriptor claim(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  const size_t length = absl::StrCat("repotxn-port-", port).copy(address.sun_path + 1, sizeof(address.sun_path) - 1);
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + length);
  if (bind(claim.get(), reinterpret_cast<sockaddr*>(&address), size) == 0) return claim;
  if (errno == EADDRINUSE) return {};
  std::perror("cannot claim a port");
  std::abort();
}

// The older version answers in one piece.
std::string Get(int port, const std::string& path) {
  return RawExchange(port, absl::StrCat("GET ", path, " HTTP/1.0\r\n\r\n"));
}

bool AreAllThreadsStopped(int pid) {
  std::error_code gone;
  for (const auto& thread : std::filesystem::directory_iterator(absl::StrCat("/proc/", pid, "/task"), gone)) {
    std::string line;
    if (std::getline(std::ifstream(thread.path() / "stat"), line) && !absl::StrContains(line, ") T ")) return false;
  }
  return true;
}

std::string Url(int port) { return absl::StrCat("http://127.0.0.1:", port); }

}  // namespace

// A member keeps its ports when it starts again, so they are below those that the kernel gives to connections.
int EtcdCluster::ClaimPort() {
  constexpr int kFirst = 20'000;
  constexpr int kCount = 12'000;
  static std::atomic<int> next = getpid() * 61 % kCount;
  while (true) {
    const int port = kFirst + next++ % kCount;
    if (storage::OwnedDescriptor claim = TryClaim(port); claim.is_open() && IsFree(port)) {
      port_claims_.push_back(std::move(claim));
      return port;
    }
  }
}

EtcdCluster::EtcdCluster(const EtcdClusterOptions& options) : options_(options), members_(options.members) {
  for (Member& member : members_) {
    member.client_port = ClaimPort();
    member.peer_port = ClaimPort();
    member.metrics_port = ClaimPort();
  }
}

absl::StatusOr<std::unique_ptr<EtcdCluster>> EtcdCluster::Start(const EtcdClusterOptions& options) {
  absl::Status status;
  // Somebody else may have taken a port meanwhile.
  for (int attempt = 0; attempt < 3; ++attempt) {
    std::unique_ptr<EtcdCluster> cluster(new EtcdCluster(options));
    status = absl::OkStatus();
    for (size_t member = 0; status.ok() && member < options.members; ++member) status = cluster->Restart(member);
    if (status.ok()) status = cluster->AwaitHealth();
    if (status.ok()) return cluster;
    if (absl::IsNotFound(status)) break;
  }
  return status;
}

std::vector<std::string> EtcdCluster::endpoints() const {
  std::vector<std::string> endpoints;
  for (const Member& member : members_) endpoints.push_back(absl::StrCat("127.0.0.1:", member.client_port));
  return endpoints;
}

std::string EtcdCluster::LogPath(size_t member) const { return absl::StrCat(directory_.path(), "/", member, ".log"); }

std::vector<std::string> EtcdCluster::CommandOf(size_t number) const {
  const Member& member = members_[number];
  const bool is_secure = !options_.ca_path.empty();
  const std::string client_url = absl::StrCat(is_secure ? "https" : "http", "://127.0.0.1:", member.client_port);
  std::vector<std::string> peers;
  for (size_t i = 0; i < members_.size(); ++i) peers.push_back(absl::StrCat("m", i, "=", Url(members_[i].peer_port)));
  std::vector<std::string> command = {
      "etcd", "--name", absl::StrCat("m", number), "--data-dir", absl::StrCat(directory_.path(), "/", number),
      "--listen-client-urls", client_url, "--advertise-client-urls", client_url,
      "--listen-peer-urls", Url(member.peer_port), "--initial-advertise-peer-urls", Url(member.peer_port),
      "--listen-metrics-urls", Url(member.metrics_port), "--initial-cluster", absl::StrJoin(peers, ","),
      "--heartbeat-interval", "30", "--election-timeout", "300", "--pre-vote",
      "--logger", "zap", "--log-level", "warn", "--log-outputs", LogPath(number)};
  if (is_secure) {
    command.insert(command.end(), {"--client-cert-auth", "--trusted-ca-file", options_.ca_path, "--cert-file",
                                   options_.certificate_path, "--key-file", options_.key_path});
  }
  if (options_.quota_bytes > 0) {
    command.insert(command.end(), {"--quota-backend-bytes", absl::StrCat(options_.quota_bytes)});
  }
  return command;
}

absl::Status EtcdCluster::Restart(size_t member) {
  const char* const path = getenv("PATH");
  const std::string ours = path == nullptr ? "" : absl::StrCat(path, ":");
  storage::ChildOptions options;
  options.argv = CommandOf(member);
  options.environment = {absl::StrCat("PATH=", ours, "/usr/bin:/usr/local/bin")};
  REPOTXN_ASSIGN_OR_RETURN(members_[member].process, storage::ChildProcess::Start(options));
  members_[member].is_paused = false;
  return absl::OkStatus();
}

absl::Status EtcdCluster::AwaitHealth() {
  const absl::Duration deadline = storage::Clock::System()->Monotonic() + kPatience;
  for (size_t i = 0; i < members_.size(); ++i) {
    while (!absl::StrContains(Get(members_[i].metrics_port, "/health"), "\"true\"")) {
      // Its end is what the pause waits for.
      const bool has_ended = members_[i].process->Wait(kAskAgain).ok();
      if (!has_ended && storage::Clock::System()->Monotonic() < deadline) continue;
      std::ostringstream log;
      log << std::ifstream(LogPath(i)).rdbuf();
      return absl::UnavailableError(
          absl::StrCat("a member of etcd ", has_ended ? "ended" : "is not healthy", ": ", log.str()));
    }
  }
  return absl::OkStatus();
}

size_t EtcdCluster::Leader() {
  const absl::Duration deadline = storage::Clock::System()->Monotonic() + kPatience;
  while (storage::Clock::System()->Monotonic() < deadline) {
    for (size_t i = 0; i < members_.size(); ++i) {
      // Asked again after a while: a leader does not hear at once that there is another one.
      if (members_[i].is_paused || members_[i].process->Wait(kAskAgain).ok()) continue;
      if (absl::StrContains(Get(members_[i].metrics_port, "/metrics"), "\netcd_server_is_leader 1\n")) return i;
    }
  }
  std::abort();
}

void EtcdCluster::Kill(size_t member) {
  members_[member].process->KillGroup();
  IgnoreBecause(members_[member].process->Wait(kPatience).status(), "it was killed");
}

void EtcdCluster::Pause(size_t member) {
  storage::ChildProcess& process = *members_[member].process;
  kill(process.pid(), SIGSTOP);
  // The other threads go on until the one that takes the signal is scheduled. The member is not our own child, so waitid()
  // cannot tell when they have stopped.
  const absl::Duration deadline = storage::Clock::System()->Monotonic() + kPatience;
  while (!AreAllThreadsStopped(process.pid()) && !process.Wait(absl::Milliseconds(1)).ok()) {
    if (storage::Clock::System()->Monotonic() > deadline) std::abort();
  }
  members_[member].is_paused = true;
}

void EtcdCluster::Resume(size_t member) {
  kill(members_[member].process->pid(), SIGCONT);
  members_[member].is_paused = false;
}

}  // namespace repotxn::testing
