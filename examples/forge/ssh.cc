#include "ssh.h"

#include <absl/strings/str_cat.h>
#include <absl/strings/str_split.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <future>
#include <iostream>
#include <list>
#include <vector>

namespace forge {
namespace {

namespace protocol = repotxn::protocol;
using Descriptors = std::array<int, 2>;

// One datagram: the user, the protocol and the command as lines, and the session's descriptors.
struct Handover {
  std::array<char, 4096> text{};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(Descriptors))> control{};
  iovec piece{text.data(), text.size() - 1};
  msghdr message{nullptr, 0, &piece, 1, control.data(), control.size(), 0};
};

// Returns a socket that `attach`, which is bind() or connect(), has given the path, or -1.
int SocketAt(const std::string& path, int (*attach)(int, const sockaddr*, socklen_t)) {
  sockaddr_un address{AF_UNIX, {}};
  if (path.copy(address.sun_path, sizeof(address.sun_path) - 1) < path.size()) return -1;
  const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
  if (attach(fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0) return fd;
  close(fd);
  return -1;
}

void Serve(int connection, protocol::Server* server) {
  Handover got;
  const bool has_message = recvmsg(connection, &got.message, MSG_CMSG_CLOEXEC) > 0;
  const cmsghdr* const rights = has_message ? CMSG_FIRSTHDR(&got.message) : nullptr;
  if (rights != nullptr && rights->cmsg_len == CMSG_LEN(sizeof(Descriptors))) {
    Descriptors session;
    std::memcpy(session.data(), CMSG_DATA(rights), sizeof(session));
    std::vector<std::string> lines = absl::StrSplit(got.text.data(), absl::MaxSplits('\n', 2));
    lines.resize(3);
    protocol::DescriptorStream stream(session[0], session[1]);
    auto request = protocol::ParseSshCommand(lines[2], lines[1]);
    if (request.ok()) request->actor = lines[0];
    const absl::Status served = request.ok() ? server->Serve(*request, stream).status
                                             : protocol::SendError(request.status(), stream);
    for (const int fd : session) close(fd);
    send(connection, served.ok() ? "0" : "1", 1, MSG_NOSIGNAL);
  }
  close(connection);
}

}  // namespace

int Relay(const std::string& socket_path, const std::string& user) {
  const auto variable = [](const char* name) { return absl::NullSafeStringView(getenv(name)); };
  Handover sent;
  sent.piece.iov_len =
      absl::StrCat(user, "\n", variable("GIT_PROTOCOL"), "\n", variable("SSH_ORIGINAL_COMMAND"))
          .copy(sent.text.data(), sent.piece.iov_len);
  cmsghdr* const rights = CMSG_FIRSTHDR(&sent.message);
  rights->cmsg_len = CMSG_LEN(sizeof(Descriptors));
  rights->cmsg_level = SOL_SOCKET;
  rights->cmsg_type = SCM_RIGHTS;
  const Descriptors session = {STDIN_FILENO, STDOUT_FILENO};
  std::memcpy(CMSG_DATA(rights), session.data(), sizeof(session));
  const int daemon = SocketAt(socket_path, connect);
  char status = 0;
  if (daemon >= 0 && sendmsg(daemon, &sent.message, MSG_NOSIGNAL) > 0 &&
      read(daemon, &status, 1) == 1)
    return status - '0';
  std::cerr << "the forge does not answer\n";
  return 1;
}

absl::StatusOr<std::unique_ptr<SshListener>> SshListener::Start(const std::string& socket_path,
                                                                protocol::Server* server) {
  unlink(socket_path.c_str());
  const int fd = SocketAt(socket_path, bind);
  if (fd >= 0 && listen(fd, SOMAXCONN) == 0) return std::make_unique<SshListener>(fd, server);
  return absl::UnavailableError("cannot listen at " + socket_path);
}

SshListener::SshListener(int socket, protocol::Server* server) : socket_(socket) {
  acceptor_ = std::thread([socket, server] {
    std::list<std::future<void>> sessions;
    for (int client = 0; (client = accept4(socket, nullptr, nullptr, SOCK_CLOEXEC)) >= 0;) {
      sessions.remove_if([](const std::future<void>& session) {
        return session.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
      });
      sessions.push_back(std::async(std::launch::async, Serve, client, server));
    }
  });
}

SshListener::~SshListener() {
  shutdown(socket_, SHUT_RDWR);
  acceptor_.join();
  close(socket_);
}

}  // namespace forge
