// A git:// server on loopback. The first push to a path creates the repository.
//
//   git_server STORE_DIR PORT
//   git push git://127.0.0.1:PORT/team/app.git main
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <future>
#include <iostream>
#include <list>

#include "absl/strings/numbers.h"
#include "protocol/server.h"

namespace protocol = repotxn::protocol;
namespace txn = repotxn::txn;

static const int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

static absl::Status ProtectTags(protocol::PendingPush& push) {
  for (const protocol::PushedRef& ref : push.refs()) {
    if (ref.name.starts_with("refs/tags/release/") && !ref.is_create()) {
      push.Refuse(ref, "release tags cannot be changed");
    }
  }
  return absl::OkStatus();
}

static absl::Status ServeConnection(protocol::Server& server, int connection) {
  protocol::DescriptorStream stream(connection, connection);
  const absl::StatusOr<protocol::Request> request = protocol::ReadGitRequest(stream);
  if (!request.ok()) return protocol::SendError(request.status(), stream);
  const protocol::Result result = server.Serve(*request, stream);
  if (result.committed()) std::cerr << "pushed at LSN " << result.commit->lsn.value() << "\n";
  return result.status;
}

// Returns when the listener is shut down and the last session has ended.
static void AcceptConnections(txn::Store* store) {
  protocol::ServerOptions options;
  options.push.create_on_push = true;
  options.push.allows_anonymous = true;
  options.push.policy = ProtectTags;
  protocol::Server server(store, options);

  std::list<std::future<void>> sessions;
  while (true) {
    const int connection = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC);
    if (connection < 0 && errno == EINVAL) return;
    if (connection < 0) continue;
    sessions.remove_if([](const std::future<void>& session) {
      return session.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    });
    sessions.push_back(std::async(std::launch::async, [&server, connection] {
      const absl::Status status = ServeConnection(server, connection);
      if (!status.ok()) std::cerr << status << "\n";
      close(connection);
    }));
  }
}

static int Fail(absl::string_view message) {
  std::cerr << message << "\n";
  return 1;
}

int main(int argc, char** argv) {
  uint32_t port = 0;
  if (argc != 3 || *argv[1] == '\0' || !absl::SimpleAtoi(argv[2], &port) || port > 65535) {
    return Fail("usage: git_server STORE_DIR PORT (0 picks a free port)");
  }
  sockaddr_in address = {AF_INET, htons(static_cast<uint16_t>(port)), {htonl(INADDR_LOOPBACK)}, {}};
  auto* name = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof(address);
  const int on = 1;
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
  if (bind(listener, name, size) || listen(listener, 128) || getsockname(listener, name, &size)) {
    return Fail("cannot listen: " + std::generic_category().message(errno));
  }
  struct sigaction stop = {};
  stop.sa_flags = SA_RESTART;
  stop.sa_handler = [](int) { shutdown(listener, SHUT_RDWR); };
  for (const int number : {SIGINT, SIGTERM}) sigaction(number, &stop, nullptr);

  auto store = txn::Store::Open(std::filesystem::absolute(argv[1]), {.create_if_missing = true});
  if (!store.ok()) return Fail(store.status().message());
  std::cout << "listening on 127.0.0.1:" << ntohs(address.sin_port) << std::endl;
  AcceptConnections(store->get());
  const absl::Status closed = (*store)->Close();
  return closed.ok() ? 0 : Fail(closed.message());
}
