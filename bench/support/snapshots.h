// Times of directories for Git children.
#ifndef REPOTXN_BENCH_SNAPSHOTS_H_
#define REPOTXN_BENCH_SNAPSHOTS_H_

#include <string>

#include "bench/support/bench_store.h"

namespace repotxn::bench {

// Registers two benchmarks of a repository:
//   WriteSnapshot/<name>  a transaction begun, its directory made, and both dropped again
//   ReadSnapshot/<name>   just after a commit, so that no earlier one can be shared; the commit is
//                         not in the time, its way into the files is
// `store` must outlive the rounds.
void RegisterSnapshots(const std::string& name, BenchStore* store, int repository);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_SNAPSHOTS_H_
