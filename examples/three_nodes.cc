// One node of a replicated Git host. Run it three times, each with its own cluster file.
//
//   three_nodes STORE_DIR CLUSTER_FILE
//
// It listens on loopback, at the port of its `url`, and trusts every client. A connection carries
// a git:// session or one of these lines:
//
//   create REQUEST_ID PATH    creates a repository once, and gives its id; `sha256` may follow
//   ready                     gives the owner's name if this node can take writes
//   add NODE                  makes a running node a member
//   restore                   writes the log to an etcd that has lost it
//
// The reply begins with "ok", "error", or "retry" if the same line should be sent again, to any
// node. One of the nodes prints each change of a ref.
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <future>
#include <iostream>
#include <list>
#include <sstream>
#include <thread>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "cluster/node.h"
#include "cluster/write_router.h"
#include "protocol/server.h"
#include "storage/lock_order.h"
#include "storage/status_macros.h"

namespace {

namespace cluster = repotxn::cluster;
namespace protocol = repotxn::protocol;
namespace txn = repotxn::txn;
namespace wal = repotxn::wal;

constexpr absl::Duration kTimeout = absl::Seconds(10);
constexpr absl::Duration kIdleTimeout = absl::Seconds(30);
// Each node that forwards a request puts a '+' before it, which ends a loop during a failover.
constexpr size_t kHopsMax = 3;
constexpr int kPollMilliseconds = 500;

// Returns a socket after `attach`, which is bind() or connect(), or -1.
int OpenSocket(const std::string& url, int (*attach)(int, const sockaddr*, socklen_t)) {
  uint32_t port = 0;
  if (!absl::SimpleAtoi(url.substr(url.rfind(':') + 1), &port) || port > 65535) return -1;
  const sockaddr_in address = {
      AF_INET, htons(static_cast<uint16_t>(port)), {htonl(INADDR_LOOPBACK)}, {}};
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const int on = 1;
  const timeval idle = absl::ToTimeval(kIdleTimeout);
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &idle, sizeof(idle));
  setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &idle, sizeof(idle));
  if (attach(fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0) return fd;
  close(fd);
  return -1;
}

// The system accepts connections for a paused process too. So a node answers each '+' with a '+',
// and the request is sent only after that.
bool Greet(int owner, size_t hops) {
  char plus = '+';
  pollfd answer = {owner, POLLIN, 0};
  for (size_t hop = 0; hop <= hops; ++hop) {
    if (send(owner, &plus, 1, MSG_NOSIGNAL) != 1 || poll(&answer, 1, kPollMilliseconds) != 1 ||
        read(owner, &plus, 1) != 1) {
      return false;
    }
  }
  return true;
}

// A node that refuses connections may be finishing its sessions before it exits.
bool IsSilent(const std::string& url) {
  const int connection = OpenSocket(url, connect);
  if (connection < 0) return false;
  const absl::Cleanup hang_up = [connection] { close(connection); };
  return !Greet(connection, 0);
}

// Sends `start` to the owner, and copies both ways until it hangs up. It also ends if both sides
// are silent and the owner `is_lost`. Returns whether the owner replied.
bool Relay(int client, int owner, const std::string& start, absl::FunctionRef<bool()> is_lost) {
  std::array<char, 16 << 10> buffer{};
  const auto copy = [&buffer](int from, int to) {
    protocol::DescriptorStream stream(from, to, kIdleTimeout);
    const size_t size = stream.Read(absl::MakeSpan(buffer)).value_or(0);
    return size > 0 && stream.Write({buffer.data(), size}).ok();
  };
  if (!protocol::DescriptorStream(owner, owner, kIdleTimeout).Write(start).ok()) return false;
  std::array<pollfd, 2> ends = {{{client, POLLIN, 0}, {owner, POLLIN, 0}}};
  bool has_replied = false;
  for (absl::Time active = absl::Now(); absl::Now() - active < kIdleTimeout;) {
    if (poll(ends.data(), 2, kPollMilliseconds) <= 0) {
      if (is_lost()) break;
      continue;
    }
    active = absl::Now();
    if (ends[1].revents != 0) {
      if (!copy(owner, client)) break;
      has_replied = true;
    } else if (!copy(client, owner)) {
      shutdown(owner, SHUT_WR);
      ends[0].fd = -1;
    }
  }
  return has_replied;
}

// The reply is stored with the repository, so that any later owner can give it again.
absl::StatusOr<std::string> Create(txn::Store& store, const std::string& request_id,
                                   const std::string& name, repotxn::ObjectFormat format) {
  REPOTXN_ASSIGN_OR_RETURN(const auto path, txn::RepositoryPath::Parse(name));
  const std::string key = absl::StrCat("reply/", request_id, " ", path.text());
  txn::RunOptions options;
  options.begin.request_id = request_id;
  options.begin.deadline = absl::Now() + kTimeout;
  const txn::CommitResult result = store.Run(options, [&](txn::Transaction& t) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto id, t.CreateRepository(path, {.format = format}));
    return t.PutKey(txn::KeySpace::OfStore(), key, id.ToHex());
  });
  if (result.outcome == txn::CommitOutcome::kUnknown)
    return absl::UnavailableError(result.status.message());
  REPOTXN_RETURN_IF_ERROR(result.status);

  txn::BeginOptions reading;
  reading.access = txn::Access::kReadOnly;
  const auto reader = store.Begin(reading);
  const auto kept =
      reader.ok() ? (*reader)->GetKey(txn::KeySpace::OfStore(), key) : reader.status();
  if (!kept.ok()) return absl::UnavailableError(kept.status().message());
  if (!*kept) return absl::InvalidArgumentError("the request id belongs to another request");
  return **kept;
}

// Serves one connection.
class Session {
 public:
  Session(cluster::Node& node, cluster::WriteRouter& router, protocol::Server& git, int client)
      : node_(node),
        router_(router),
        git_(git),
        client_(client),
        stream_(client, client, kIdleTimeout) {}

  void Run() {
    char next = 0;
    while (recv(client_, &next, 1, MSG_PEEK) == 1 && next == '+' && read(client_, &next, 1) == 1) {
      ++hops_;
      stream_.Write("+").IgnoreError();
    }
    // Git's first packet begins with its length.
    is_git_ = next == '0';
    if (const absl::Status status = is_git_ ? ServeGit() : ServeLine(); !status.ok())
      Refuse(status);
  }

 private:
  absl::Status ServeGit() {
    REPOTXN_ASSIGN_OR_RETURN(const protocol::Request request, protocol::ReadGitRequest(stream_));
    const auto serve = [&] { git_.Serve(request, stream_).status.IgnoreError(); };
    if (request.service == protocol::Service::kReceivePack) {
      return router_.Write(serve, [&](const cluster::OwnerAddress& owner) {
        return Forward(owner, protocol::EncodeGitRequest(request));
      });
    }
    serve();
    return absl::OkStatus();
  }

  absl::Status ServeLine() {
    std::string line;
    for (char next = 0; next != '\n'; line += next) {
      if (line.size() == 1000 || read(client_, &next, 1) != 1)
        return absl::InvalidArgumentError("expected a line of at most 1000 bytes");
    }
    const std::vector<std::string> words =
        absl::StrSplit(line, absl::ByAnyChar(" \r\n"), absl::SkipEmpty());
    const auto is = [&](const char* verb, size_t size) {
      return words.size() == size && words[0] == verb;
    };
    const auto forward = [&](const cluster::OwnerAddress& owner) { return Forward(owner, line); };
    if (is("create", 3) || (is("create", 4) && (words[3] == "sha1" || words[3] == "sha256"))) {
      using enum repotxn::ObjectFormat;
      const auto format = words.size() == 4 && words[3] == "sha256" ? kSha256 : kSha1;
      return router_.Write([&] { Reply(Create(*node_.store(), words[1], words[2], format)); },
                           forward);
    }
    if (is("add", 2)) return router_.RunOnOwner([&] { Reply(Add(words[1])); }, forward);
    if (is("ready", 1)) {
      // This names the cause, such as an etcd that has lost its data.
      if (const auto health = node_.Health(); !health.ok())
        return absl::UnavailableError(health.message());
      REPOTXN_RETURN_IF_ERROR(node_.CheckWritable());
      REPOTXN_RETURN_IF_ERROR(node_.store()->Readiness());
      Reply(std::string(node_.owner().plain().text()));
    } else if (is("restore", 1)) {
      REPOTXN_RETURN_IF_ERROR(node_.recovery()->Restore(/*without=*/{}).status());
      Reply("restored");
    } else {
      return absl::InvalidArgumentError(
          "expected create REQUEST_ID PATH, ready, add NODE or restore");
    }
    return absl::OkStatus();
  }

  absl::StatusOr<std::string> Add(const std::string& name) {
    REPOTXN_ASSIGN_OR_RETURN(const wal::NodeName joining, wal::NodeName::Parse(name));
    REPOTXN_RETURN_IF_ERROR(node_.members()->Add(joining, {}));
    return "added";
  }

  cluster::ForwardResult Forward(const cluster::OwnerAddress& owner, const std::string& start) {
    if (hops_ >= kHopsMax) return cluster::ForwardResult::kGiveUp;
    const int connection = OpenSocket(owner.url, connect);
    if (connection < 0) return cluster::ForwardResult::kUnreachable;
    const absl::Cleanup hang_up = [connection] { close(connection); };
    if (!Greet(connection, hops_)) return cluster::ForwardResult::kUnreachable;
    // After a handover the former owner still passes the request on, so it must be silent too.
    const auto is_lost = [&] { return node_.owner() != owner.node && IsSilent(owner.url); };
    if (!Relay(client_, connection, start, is_lost)) {
      Refuse(absl::UnavailableError("the owner did not reply, so the outcome is unknown"));
    }
    return cluster::ForwardResult::kSent;
  }

  void Reply(const absl::StatusOr<std::string>& reply) {
    if (!reply.ok()) return Refuse(reply.status());
    stream_.Write(absl::StrCat("ok ", *reply, "\n")).IgnoreError();
  }

  void Refuse(const absl::Status& why) {
    if (is_git_) return protocol::SendError(why, stream_).IgnoreError();
    const bool may_pass =
        absl::IsUnavailable(why) || absl::IsAborted(why) || absl::IsDeadlineExceeded(why);
    stream_.Write(absl::StrCat(may_pass ? "retry " : "error ", txn::MessageForClient(why), "\n"))
        .IgnoreError();
  }

  cluster::Node& node_;
  cluster::WriteRouter& router_;
  protocol::Server& git_;
  const int client_;
  protocol::DescriptorStream stream_;
  size_t hops_ = 0;
  bool is_git_ = false;
};

// Returns when the listener is shut down and the last session has ended.
void AcceptConnections(int listener, cluster::Node& node, cluster::WriteRouter& router) {
  protocol::Server git(node.store(), {.push = {.allows_anonymous = true}});
  std::list<std::future<void>> sessions;
  while (true) {
    const int client = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC);
    if (client < 0 && errno == EINVAL) return;
    if (client < 0) {
      absl::SleepFor(absl::Milliseconds(10));
      continue;
    }
    sessions.remove_if([](const std::future<void>& session) {
      return session.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    });
    sessions.push_back(std::async(std::launch::async, [&, client] {
      Session(node, router, git, client).Run();
      close(client);
    }));
  }
}

// Without etcd no claim can be confirmed, and the node that had it goes on.
absl::Status Claim(txn::Store& store, bool* has_claim) {
  absl::Status claimed = store.ClaimConsumer("printer", /*lease=*/absl::Seconds(3));
  if (!absl::IsUnavailable(claimed)) *has_claim = claimed.ok();
  return *has_claim ? absl::OkStatus() : claimed;
}

// Every node tries this, and the one that has the claim prints. A failover may repeat a line.
absl::Status PrintRefChanges(txn::Store& store, bool* has_claim) {
  REPOTXN_RETURN_IF_ERROR(Claim(store, has_claim));
  REPOTXN_ASSIGN_OR_RETURN(const auto entries,
                           store.NextEntries("printer", {.wait = absl::Milliseconds(500)}));
  for (const txn::ConsumedEntry& entry : entries) {
    REPOTXN_RETURN_IF_ERROR(Claim(store, has_claim));
    for (const txn::ConsumedRefChange& change : entry.ref_changes) {
      std::cout << "ref " << change.ref << " " << change.new_value.ToString() << "\n";
    }
    if (!std::cout.flush()) return absl::InternalError("cannot write the output");
    REPOTXN_RETURN_IF_ERROR(store.AcknowledgeEntries("printer", entry.lsn));
  }
  return absl::OkStatus();
}

void Consume(const std::stop_token& stop, txn::Store* store) {
  absl::StatusCode last = absl::StatusCode::kOk;
  bool has_claim = false;
  while (!stop.stop_requested()) {
    const absl::Status status = PrintRefChanges(*store, &has_claim);
    const bool is_news = std::exchange(last, status.code()) != status.code();
    if (status.ok()) continue;
    if (is_news) std::cerr << "not printing changes: " << status.message() << "\n";
    absl::SleepFor(absl::Milliseconds(250));
  }
  store->ReleaseConsumer("printer");
}

absl::StatusOr<std::unique_ptr<cluster::Node>> OpenNode(const std::string& directory,
                                                        const std::string& file) {
  std::ostringstream text;
  if (!(text << std::ifstream(file).rdbuf())) return absl::NotFoundError("cannot read " + file);
  REPOTXN_ASSIGN_OR_RETURN(const cluster::NodeOptions options,
                           cluster::ParseNodeOptionsFile(file, text.str()));
  const auto restart = [] {
    std::cerr << "the node has to be opened again; start it again\n";
    std::_Exit(EXIT_FAILURE);
  };
  return cluster::Node::Open(directory, {.create_if_missing = true}, options, restart);
}

absl::Status Run(const std::string& directory, const std::string& file) {
  // Threads inherit the mask, so only sigwait() below gets these signals.
  sigset_t stop;
  sigemptyset(&stop);
  for (const int number : {SIGINT, SIGTERM}) sigaddset(&stop, number);
  pthread_sigmask(SIG_BLOCK, &stop, nullptr);

  REPOTXN_ASSIGN_OR_RETURN(const auto node, OpenNode(directory, file));
  cluster::WriteRouter router(node.get());
  // The consumer has to exist before the first write, or it would miss that one.
  absl::Status created = node->store()->CreateConsumer("printer", {.is_replicated = true});
  if (!created.ok() && !absl::IsAlreadyExists(created)) return created;
  const std::string& url = node->options().nodes.at(node->options().self.plain()).url;
  const int listener = OpenSocket(url, bind);
  if (listener < 0 || listen(listener, 128) != 0)
    return absl::UnavailableError("cannot listen at " + url);
  {
    const std::jthread consumer(Consume, node->store());
    const std::jthread server([&] { AcceptConnections(listener, *node, router); });
    int number = 0;
    sigwait(&stop, &number);
    const absl::Status handed_over = router.HandOverToStop();
    if (!handed_over.ok()) std::cerr << "stopping without a successor: " << handed_over << "\n";
    shutdown(listener, SHUT_RDWR);
  }
  return node->Stop();
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3 || *argv[1] == '\0') {
    std::cerr << "usage: three_nodes STORE_DIR CLUSTER_FILE\n";
    return 2;
  }
  repotxn::storage::TrustLockOrder();
  const absl::Status status = Run(std::filesystem::absolute(argv[1]), argv[2]);
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
