// Committers that make refs durable, again and again: ours, and those that they are set beside.
//
// Each kind keeps its files from round to round. Committer c sets its own branch, refs/heads/c<c>,
// to one commit of the history after another.
#ifndef REPOTXN_BENCH_COMMITTERS_H_
#define REPOTXN_BENCH_COMMITTERS_H_

#include <benchmark/benchmark.h>

#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "bench/support/bench_store.h"
#include "bench/support/git_peer.h"
#include "bench/support/load.h"
#include "bench/support/raw_log.h"

namespace repotxn::bench {

// Bytes that a single-ref commit takes in our log; what a raw record is made of.
inline constexpr size_t kRecordBytes = 448;

// Single-ref commits through Store::Run, with the background on. The clock stops only when all of
// it is written into the repositories and a checkpoint has been taken, so that no backlog is left
// out. Afterwards stock Git must find what was acknowledged.
//
// Counters: commits_a_sync; section_ns, the mean time that a commit held its partition; and, at the
// moment in which the last commit was answered, lag_entries (not yet in the repositories) and
// overlay_bytes.
class StoreCommitters {
 public:
  struct Shape {
    int committers = 1;
    int partitions = 1;  // a repository each; committers go round in them
    // A branch that is new each time, in a store that is new each round.
    bool is_new_ref_each_time = false;
    // The committers are not threads but chains of Transaction::CommitAsync() (async_load.h).
    bool is_async = false;
  };
  StoreCommitters(const History* history, std::string root, const Shape& shape)
      : history_(history), root_(std::move(root)), shape_(shape), threads_(shape.is_async ? 0 : shape.committers) {}

  LoadResult Measure(absl::Duration duration, benchmark::State& state);

  // The steps of Measure(), for a store that stays open through many runs.
  absl::Status Open();
  LoadResult Run(absl::Duration duration);
  absl::Status Close(int64_t done);
  txn::Store& store() { return store_->store(); }

 private:
  // The repository of a committer's next update, and that update. Remembered as its last.
  std::pair<RepositoryId, refs::RefUpdate> NextUpdate(int committer, int64_t number);
  // The last value of each committer is there, or all the new refs are.
  absl::Status CheckRefs(int64_t done) const;

  const History* const history_;
  const std::string root_;
  const Shape shape_;
  LoadThreads threads_;
  std::unique_ptr<BenchStore> store_;
  struct Committed {
    int64_t repository = 0;
    std::string name = {};
    const ObjectId* value = nullptr;
    int64_t turns = 0;  // It goes on from one run to the next.
  };
  std::vector<Committed> last_;  // of each committer
};

// A raw record a commit: 4 KiB with a sync of its own for one committer, group commit for more.
class RawCommitters {
 public:
  RawCommitters(std::string path, int committers)
      : path_(std::move(path)),
        threads_(committers),
        record_(committers == 1 ? RawLog::kBlock : kRecordBytes, 'x') {}

  LoadResult Measure(absl::Duration duration);
  // The same with the counter commits_a_sync.
  LoadResult Measure(absl::Duration duration, benchmark::State& state);

 private:
  const std::string path_;
  LoadThreads threads_;
  const std::string record_;
  std::unique_ptr<RawLog> log_;
};

// The ceiling for `in_flight` asynchronous commits: one thread writes all their raw records with
// each sync.
class RawBatches {
 public:
  RawBatches(std::string path, int in_flight) : path_(std::move(path)), in_flight_(in_flight) {}

  LoadResult Measure(absl::Duration duration);

 private:
  const std::string path_;
  const int in_flight_;
  std::unique_ptr<RawLog> log_;
};

// A `git update-ref --stdin` a committer, which lives as long as the measurement.
class GitCommitters {
 public:
  // What is synced. Git syncs the new file of a ref, but not the directory into which it renames it: what it has
  // acknowledged can be gone after a loss of power. kWhatACrashNeeds syncs that too, as our commits promise it.
  enum class Synced { kAsGitDoes, kWhatACrashNeeds };

  GitCommitters(const History* history, std::string directory, int committers,
                Synced synced = Synced::kAsGitDoes)
      : history_(history), directory_(std::move(directory)), committers_(committers), synced_(synced) {}

  LoadResult Measure(absl::Duration duration);

 private:
  const History* const history_;
  const std::string directory_;
  const int committers_;
  const Synced synced_;
  bool is_made_ = false;
};

}  // namespace repotxn::bench

#endif  // REPOTXN_BENCH_COMMITTERS_H_
