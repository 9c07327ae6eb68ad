#include "storage/os/port_probe.h"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <string>

#include "absl/cleanup/cleanup.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"

namespace repotxn::storage {
namespace {

bool IsAddressInUse(const addrinfo& address) {
  const int probe = ::socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return false;
  const auto close_probe = absl::MakeCleanup([probe] { ::close(probe); });
  const int on = 1;
  ::setsockopt(probe, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
  return ::bind(probe, address.ai_addr, address.ai_addrlen) != 0 && errno == EADDRINUSE;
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

bool IsPortInUse(absl::string_view host_and_port) {
  bool is_in_use = false;
  VisitAddresses(host_and_port,
                 [&](const addrinfo& address) { is_in_use |= IsAddressInUse(address); });
  return is_in_use;
}

absl::Status CheckCanListen(absl::string_view host_and_port) {
  const auto refused = [host_and_port](absl::string_view cause) {
    return absl::UnavailableError(absl::StrCat("cannot listen on ", host_and_port, ": ", cause));
  };
  if (IsPortInUse(host_and_port)) return refused("the address is already in use");
  bool has_local = false;
  bool has_foreign = false;
  VisitAddresses(host_and_port, [&](const addrinfo& address) {
    (IsForeignAddress(address) ? has_foreign : has_local) = true;
  });
  return has_foreign && !has_local ? refused("this machine does not have that address")
                                   : absl::OkStatus();
}

}  // namespace repotxn::storage
