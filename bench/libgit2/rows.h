// Lists a host's everyday calls, which are compared with libgit2 and with another release.
#ifndef REPOTXN_BENCH_LIBGIT2_ROWS_H_
#define REPOTXN_BENCH_LIBGIT2_ROWS_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "bench/libgit2/workload.h"
#include "bench/support/git_peer.h"

namespace repotxn::bench {

struct HostRow {
  std::string name;  // Filters match this.
  std::string text;  // The table shows this.
  History history;   // Every repository starts with its packs.
  Workload workload;
};

// Each request moves the thread's branch to the next commit of `history`.
Workload MovingRefs(const History& history, int threads);
// Each request replaces one of 20 files on the thread's branch.
Workload CommittingFiles(int threads, int repositories);

// Returns the rows that need no real history.
std::vector<HostRow> SyntheticRows(const History& history, bool is_quick);

// Copies `source`, which is GIT-DIR[@REV], into `directory`, and returns its reads and merges.
// Their names end with `key`.
absl::StatusOr<std::vector<HostRow>> RowsOfHistory(const std::string& source,
                                                   const std::string& key,
                                                   const std::string& directory);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LIBGIT2_ROWS_H_
