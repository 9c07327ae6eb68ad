// Copies a history that the user names, and chooses the requests for it with stock Git.
#ifndef REPOTXN_BENCH_LIBGIT2_REAL_HISTORY_H_
#define REPOTXN_BENCH_LIBGIT2_REAL_HISTORY_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "bench/libgit2/workload.h"
#include "bench/support/git_peer.h"

namespace repotxn::bench {

struct RealHistory {
  std::string name;
  History copy;  // It lists only the last commit.
  // The files of the last commit, and distinct versions of files, each in a fixed random order.
  std::vector<HostRequest> files, old_files;
  int64_t old_file_bytes = 0;
  std::vector<HostRequest> merges, conflicts, rebases;
  // The parents of its own newest merges, and those of them that have one base.
  std::vector<HostRequest> real_merges, single_base_merges;
  std::vector<HostRequest> pulls;       // That base, and the second parent.
  std::string near_commit, far_commit;  // The tenth first parent, and the middle one.
};

// `source` is GIT-DIR[@REV], and is only read. The old files add up to `old_file_bytes` if there
// are enough. kInvalidArgument: the history is too short, has no files or does not use SHA-1.
absl::StatusOr<RealHistory> CopyRealHistory(const std::string& source, const std::string& directory,
                                            int64_t old_file_bytes);

// Makes one commit of 1,000 small files, in a pack whose index has 9 MB. It has only `files`.
absl::StatusOr<RealHistory> MakeHistoryWithLargeIndex(const std::string& directory);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LIBGIT2_REAL_HISTORY_H_
