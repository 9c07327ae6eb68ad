// Sets up repotxn and libgit2 for one row, and checks that they agree. Single-threaded.
#ifndef REPOTXN_BENCH_LIBGIT2_SIDES_H_
#define REPOTXN_BENCH_LIBGIT2_SIDES_H_

#include <string>

#include "absl/status/statusor.h"
#include "bench/libgit2/workload.h"
#include "bench/support/git_peer.h"
#include "bench/support/pairs.h"

namespace repotxn::bench {

// Asks the program libgit2_peer, which must be next to this one.
absl::StatusOr<std::string> Libgit2PeerVersion();

// Fills in the two sides of a pairing. Every repository starts with the pack of `history`. Making
// the peer fails with kDataLoss if one of its answers differs from repotxn's.
Pairing PairWithLibgit2(const History& history, const Workload& workload, Libgit2Setup setup);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LIBGIT2_SIDES_H_
