// Serves the requests of a workload with libgit2 1.5 or later, as fast as it can do so durably.
// bench/README.md gives the reason for each setting.
#ifndef REPOTXN_BENCH_LIBGIT2_PEER_HOST_H_
#define REPOTXN_BENCH_LIBGIT2_PEER_HOST_H_

#include <memory>
#include <string>

#include "bench/libgit2/host.h"
#include "bench/libgit2/workload.h"

namespace repotxn::bench {

// Uses the bare repositories 0, 1, ... in `directory`. It changes libgit2's global options, and
// any error ends the process, so it needs a process of its own.
std::unique_ptr<Host> NewLibgit2Host(const Workload& workload, Libgit2Setup setup,
                                     const std::string& directory);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LIBGIT2_PEER_HOST_H_
