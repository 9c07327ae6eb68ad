#include "storage/os/port_probe.h"

#include <netdb.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/strip.h"

namespace repotxn::storage {
namespace {

PortState StateOfAddress(const addrinfo& address) {
  const int probe = ::socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return PortState::kFree;
  const auto close_probe = absl::MakeCleanup([probe] { ::close(probe); });
  const int on = 1;
  ::setsockopt(probe, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  if (::bind(probe, address.ai_addr, address.ai_addrlen) == 0 || errno != EADDRINUSE) {
    return PortState::kFree;
  }
  // A listener with a full queue does not answer, so bound the wait.
  const timeval timeout = {1, 0};
  ::setsockopt(probe, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout));
  const bool is_refused =
      ::connect(probe, address.ai_addr, address.ai_addrlen) != 0 && errno == ECONNREFUSED;
  return is_refused ? PortState::kLingering : PortState::kInUse;
}

}  // namespace

PortState ProbePort(absl::string_view host_and_port) {
  const size_t colon = host_and_port.rfind(':');
  if (colon == absl::string_view::npos) return PortState::kFree;
  const std::string host(
      absl::StripSuffix(absl::StripPrefix(host_and_port.substr(0, colon), "["), "]"));
  const std::string port(host_and_port.substr(colon + 1));
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV;
  addrinfo* addresses = nullptr;
  if (::getaddrinfo(host.c_str(), port.c_str(), &hints, &addresses) != 0) return PortState::kFree;
  PortState state = PortState::kFree;
  for (const addrinfo* address = addresses; address != nullptr; address = address->ai_next) {
    state = std::max(state, StateOfAddress(*address));
  }
  ::freeaddrinfo(addresses);
  return state;
}

}  // namespace repotxn::storage
