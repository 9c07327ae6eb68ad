// Checks that a TCP port is free before a server listens on it.
//
// The HTTP server and gRPC both succeed if they can bind any one address of a host name. Without
// this check, two servers could answer at "localhost:8470", one over IPv4 and one over IPv6.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_PORT_PROBE_H_
#define REPOTXN_STORAGE_PORT_PROBE_H_

#include "absl/status/status.h"
#include "absl/strings/string_view.h"

namespace repotxn::storage {

// Whether any address of "HOST:PORT" is taken. An address that is malformed or not local counts
// as free; the caller's own bind reports that error.
bool IsPortInUse(absl::string_view host_and_port);

// Returns kUnavailable with the cause if the port is in use, or if the host has addresses and none
// of them is this machine's.
absl::Status CheckCanListen(absl::string_view host_and_port);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_PORT_PROBE_H_
