// Keeps the repository copies of hooks whose background jobs still run, and commits what the jobs
// wrote there when they end. One thread polls them, and exists only once there has been a job. It
// also refreshes their refs, since a newer job may run on another node.
//
// Thread-safe.
#ifndef REPOTXN_PROTOCOL_HOOK_JOBS_H_
#define REPOTXN_PROTOCOL_HOOK_JOBS_H_

#include <deque>
#include <memory>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"
#include "protocol/hooks/hook_copies.h"
#include "protocol/hooks/hook_workspace.h"
#include "protocol/options.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"

namespace repotxn::protocol {

class HookJobs {
 public:
  // `options` must outlive it.
  explicit HookJobs(const ReceivePackOptions* options) : options_(options) {}
  ~HookJobs() { Shutdown(); }
  HookJobs(const HookJobs&) = delete;
  HookJobs& operator=(const HookJobs&) = delete;

  // Those of the jobs, and of the hooks that are running after a commit.
  HookCopies* copies() { return &copies_; }

  // Beyond hook_jobs_max, the oldest copy is given up.
  void Keep(std::unique_ptr<HookWorkspace> workspace) ABSL_LOCKS_EXCLUDED(mutex_);

  // Gives the jobs a few seconds to end, then gives up every copy. Call it before the store closes.
  void Shutdown() ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Job {
    std::unique_ptr<HookWorkspace> workspace;
    absl::Duration deadline;  // Monotonic.
  };

  void Poll(storage::Worker* poller) ABSL_LOCKS_EXCLUDED(mutex_);
  // Removes from `*jobs`, which is oldest first, those that have ended or are over a limit.
  void Sweep(std::deque<Job>* jobs, absl::Duration stop_at) const;
  // Tries every repository, and returns the first error.
  absl::Status RefreshCopies(const std::deque<Job>& jobs);

  const ReceivePackOptions* const options_;
  HookCopies copies_;
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::vector<Job> new_jobs_ ABSL_GUARDED_BY(mutex_);
  // A job that is kept after Shutdown() gets a new one.
  std::unique_ptr<storage::Worker> poller_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::protocol

#endif  // REPOTXN_PROTOCOL_HOOK_JOBS_H_
