// The text of etcd's /metrics: a quota that is found is positive.
#include <cstdint>
#include <cstdlib>

#include "server/daemon/cluster/etcd_space.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto quota = repotxn::daemon::ParseEtcdQuota({reinterpret_cast<const char*>(data), size});
  if (quota && *quota <= 0) std::abort();
  return 0;
}
