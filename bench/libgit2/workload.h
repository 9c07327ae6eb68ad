// Describes the requests of one row, so that both sides do the same work. It uses neither library,
// because the two sides are separate programs.
#ifndef REPOTXN_BENCH_LIBGIT2_WORKLOAD_H_
#define REPOTXN_BENCH_LIBGIT2_WORKLOAD_H_

#include <algorithm>
#include <cstdint>
#include <iosfwd>
#include <string>
#include <vector>

namespace repotxn::bench {

enum class HostCall {
  kMoveRef,       // Points the thread's branch at `commit`.
  kCommit,        // Changes the file `name` on the thread's branch.
  kMerge,         // Merges the commit `name` into `commit`, and points the branch at the result.
  kRebase,        // Replays the commits of `name` on `commit`, and points the branch at the result.
  kPick,          // The same with only the commit `name`.
  kCreate,        // Creates an empty repository.
  kListRefs,      // Lists the refs that begin with `name`.
  kReadFile,      // Reads the file `name` at `commit`, or at kMainBranch if that is empty.
  kListTree,      // Lists the directory `name` at kMainBranch.
  kLog,           // Reads the last kLogCommits first-parent commits.
  kFileChanges,   // Lists those of the last kChangesCommits of them that change the file `name`.
  kFileHistory,   // Lists the last kHistoryCommits commits that change it, as `git log` does.
  kAncestry,      // Tells whether the commit `name` is an ancestor of kMainBranch.
  kMergeBase,     // Finds the merge base of the commits `commit` and `name`.
  kConflict,      // Lists the paths at which those two commits conflict.
  kAheadBehind,   // Counts the commits that only one of them reaches.
  kChangedFiles,  // Lists the files that differ between them.
  kRenamedFiles,  // The same, and looks for renames.
};

// The ways to use libgit2. Writers always keep their repositories open.
enum class Libgit2Setup { kKeptOpen, kReopened, kLoose, kPack, kFsync, kSyncfs };

// A workload of HostCall::kListRefs runs among so many packed refs.
inline constexpr int64_t kRefsToList = 100'000;

// Both sides always have the same cache. The first is repotxn's default.
inline constexpr int64_t kUsualCacheBytes = 32 << 20;
inline constexpr int64_t kLargeCacheBytes = 1 << 30;
inline constexpr int kLogCommits = 100;
inline constexpr int kChangesCommits = 200;
inline constexpr int kHistoryCommits = 20;
inline constexpr int kRebasedCommits = 20;
inline constexpr char kMainBranch[] = "refs/heads/main";
inline constexpr char kMergedFile[] = "repotxn-bench/merged";

// With these, both sides must arrive at the same commit ids.
inline constexpr char kAuthorName[] = "A";
inline constexpr char kAuthorEmail[] = "a@example.org";
inline constexpr char kCommitMessage[] = "Change a file\n";
inline constexpr int64_t kFirstCommitTime = 2'000'000'000;

struct HostRequest {
  std::string commit, name;
};

// Each thread numbers its requests from 0, and starts the list again at its end.
struct Workload {
  HostCall call = HostCall::kMoveRef;
  int threads = 1;
  int repositories = 1;  // It is 1 or a multiple of `threads`.
  std::vector<HostRequest> requests = {{}};
  int64_t cache_bytes = kUsualCacheBytes;
  bool has_packed_refs = false;
  // Only repotxn has these two.
  bool is_read_by_git = false;    // Git reads the file after each kCommit.
  bool allows_conflicts = false;  // A kMerge that fails points the branch at `commit`.

  bool has_commit_graph() const {
    return (adds_packs() && call != HostCall::kCommit) || call >= HostCall::kFileChanges;
  }
  bool moves_branches() const { return call == HostCall::kMoveRef || adds_packs(); }
  bool adds_packs() const { return call >= HostCall::kCommit && call <= HostCall::kPick; }
  bool writes() const { return moves_branches() || call == HostCall::kCreate; }
  int repositories_a_thread() const { return std::max(1, repositories / threads); }
  // Every read is compared, which also warms the caches. Writes never repeat, so a few stand for
  // all.
  int64_t RequestsToCompare() const;
  int RepositoryOf(int thread, int64_t number) const;
  const HostRequest& RequestAt(int64_t number) const;
};

std::ostream& operator<<(std::ostream& out, const Workload& workload);
std::istream& operator>>(std::istream& in, Workload& workload);

std::string BranchOfThread(int thread);
std::string NewRepositoryName(int thread, int64_t number);
// Returns about 1 KiB of text that no other request writes.
std::string NewFileContent(int thread, int64_t number);

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_LIBGIT2_WORKLOAD_H_
