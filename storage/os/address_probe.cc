#include "storage/os/address_probe.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <memory>

#include "absl/strings/match.h"
#include "storage/clock.h"
#include "storage/os/descriptor.h"

namespace repotxn::storage {
namespace {

// Waits until a connection that was begun is there or has failed.
Presence AwaitConnection(int fd, absl::Duration until) {
  Clock* const clock = Clock::System();
  struct pollfd item = {fd, POLLOUT, 0};
  while (true) {
    const int64_t left_ms = absl::ToInt64Milliseconds(absl::Ceil(until - clock->Monotonic(), absl::Milliseconds(1)));
    if (left_ms <= 0) return Presence::kSilent;
    const int ready = poll(&item, 1, static_cast<int>(left_ms));
    if (ready > 0) break;
    if (ready < 0 && errno != EINTR) return Presence::kSilent;
  }
  int error = 0;
  socklen_t size = sizeof(error);
  if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) return Presence::kSilent;
  if (error == ECONNREFUSED) return Presence::kRefused;
  return error == 0 ? Presence::kListens : Presence::kSilent;
}

Presence ProbeOne(const addrinfo& target, absl::Duration until) {
  const OwnedDescriptor socket(::socket(target.ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!socket.is_open()) return Presence::kSilent;
  if (connect(socket.get(), target.ai_addr, target.ai_addrlen) == 0) return Presence::kListens;
  if (errno == ECONNREFUSED) return Presence::kRefused;
  return errno == EINPROGRESS ? AwaitConnection(socket.get(), until) : Presence::kSilent;
}

}  // namespace

Presence ProbeAddress(const std::string& address, absl::Duration timeout) {
  const absl::Duration until = Clock::System()->Monotonic() + timeout;
  const size_t colon = address.rfind(':');
  if (colon == std::string::npos || colon == 0) return Presence::kSilent;
  std::string host = address.substr(0, colon);
  if (host.front() == '[' && host.back() == ']') host = host.substr(1, host.size() - 2);
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV;
  addrinfo* found = nullptr;
  if (getaddrinfo(host.c_str(), address.c_str() + colon + 1, &hints, &found) != 0) return Presence::kSilent;
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> targets(found, freeaddrinfo);
  // A host with several addresses refuses when all of them do.
  for (const addrinfo* target = found; target != nullptr; target = target->ai_next) {
    const Presence presence = ProbeOne(*target, until);
    if (presence != Presence::kRefused) return presence;
  }
  return Presence::kRefused;
}

bool IsLoopbackHost(const std::string& host) {
  in_addr address = {};
  if (inet_pton(AF_INET, host.c_str(), &address) == 1) {
    return ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET;
  }
  return host == "::1" || absl::EqualsIgnoreCase(host, "localhost");
}

}  // namespace repotxn::storage
