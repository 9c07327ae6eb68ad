#include "storage/os/port_probe.h"

#include <netdb.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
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

bool IsForeignAddress(const addrinfo& address) {
  const int probe = ::socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return false;
  const auto close_probe = absl::MakeCleanup([probe] { ::close(probe); });
  return ::bind(probe, address.ai_addr, address.ai_addrlen) != 0 && errno == EADDRNOTAVAIL;
}

void VisitAddresses(absl::string_view host_and_port,
                    absl::FunctionRef<void(const addrinfo&)> visit) {
  const size_t colon = host_and_port.rfind(':');
  if (colon == absl::string_view::npos) return;
  const std::string host(
      absl::StripSuffix(absl::StripPrefix(host_and_port.substr(0, colon), "["), "]"));
  const std::string port(host_and_port.substr(colon + 1));
  addrinfo hints = {};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV;
  addrinfo* addresses = nullptr;
  if (::getaddrinfo(host.c_str(), port.c_str(), &hints, &addresses) != 0) return;
  for (const addrinfo* address = addresses; address != nullptr; address = address->ai_next) {
    visit(*address);
  }
  ::freeaddrinfo(addresses);
}

}  // namespace

PortState ProbePort(absl::string_view host_and_port) {
  PortState state = PortState::kFree;
  VisitAddresses(host_and_port, [&state](const addrinfo& address) {
    state = std::max(state, StateOfAddress(address));
  });
  return state;
}

absl::Status CheckCanListen(absl::string_view host_and_port) {
  const auto refused = [host_and_port](absl::string_view cause) {
    return absl::UnavailableError(absl::StrCat("cannot listen on ", host_and_port, ": ", cause));
  };
  if (ProbePort(host_and_port) == PortState::kInUse)
    return refused("the address is already in use");
  bool has_local = false;
  bool has_foreign = false;
  VisitAddresses(host_and_port, [&](const addrinfo& address) {
    (IsForeignAddress(address) ? has_foreign : has_local) = true;
  });
  return has_foreign && !has_local ? refused("this machine does not have that address")
                                   : absl::OkStatus();
}

}  // namespace repotxn::storage
