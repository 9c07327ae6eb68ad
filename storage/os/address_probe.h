// Whether anybody listens at a network address: a connection that is given up as soon as it is there.
//
// Thread-safe.
#ifndef REPOTXN_STORAGE_ADDRESS_PROBE_H_
#define REPOTXN_STORAGE_ADDRESS_PROBE_H_

#include <string>

#include "absl/time/time.h"

namespace repotxn::storage {

enum class Presence {
  kListens,  // a process that is paused does too: its machine answers for it
  kRefused,  // the machine answers that nobody listens there
  kSilent,   // neither within the time, or the address cannot be reached or understood
};

// `address`: "host:port", "[IPv6]:port". Waits for at most `timeout`, and for the name service when the host is a name.
Presence ProbeAddress(const std::string& address, absl::Duration timeout);

// Whether `host` is "localhost", "::1" or an address in 127.0.0.0/8. Asks no name service.
bool IsLoopbackHost(const std::string& host);

}  // namespace repotxn::storage

#endif  // REPOTXN_STORAGE_ADDRESS_PROBE_H_
