// Runs the scrubber in the background and on demand: private to txn/.
//
// Thread-safe. Stop() must return before the store closes.
#ifndef REPOTXN_TXN_SCRUB_WORKER_H_
#define REPOTXN_TXN_SCRUB_WORKER_H_

#include <memory>
#include <mutex>

#include "services/repair/scrub_schedule.h"
#include "services/repair/scrubber.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"

namespace repotxn::txn {

class ScrubWorker {
 public:
  struct Options {
    absl::Duration interval;  // Zero: no thread.
    int64_t bytes_per_second = 0;
  };
  // `peers` is null on a single node. The raw pointers must outlive the worker.
  ScrubWorker(const Options& options, storage::FileSystem* fs, storage::Clock* clock,
              storage::MetadataStore* metadata, std::unique_ptr<RepositoryInspector> inspector,
              std::unique_ptr<PeerRepair> peers);
  ~ScrubWorker() { Stop(); }

  // Scrubs one repository, or everything, on the calling thread and at full speed.
  absl::StatusOr<ScrubReport> Run(const std::optional<RepositoryId>& id,
                                  const ScrubRequest& request);
  // Queues the repository and those that it borrows from.
  void Suspect(const RepositoryId& id);
  // Offers the repository for a spot check. The latest offer is taken when the budget allows.
  void Offer(const RepositoryId& id);
  Scrubber& scrubber() { return scrubber_; }

  // Cancels all scrubs, waits for them, and stops answering other nodes. Idempotent.
  void Stop();

 private:
  absl::Status RunOne(const RepositoryId& id, const Scrubber::Options& options,
                      ScrubReport* report);
  absl::Status RunAll(const Scrubber::Options& options, const storage::ProgressCallback& progress,
                      ScrubReport* report);
  // The repositories that `id` borrows from, then `id`.
  std::vector<RepositoryId> WithPools(const RepositoryId& id);
  // Returns the earliest time for the next one.
  absl::Duration SpotCheck(const RepositoryId& id);
  void Loop();
  // Takes one step if it is due. Returns when to call again.
  absl::Duration AdvancePass(ScrubPass* pass);
  void RunTask(ScrubQueue::Task task, bool is_scheduled);
  void Enqueue(const ScrubQueue::Task& task) ABSL_LOCKS_EXCLUDED(mutex_);
  // Sleeps as long as the rate limit requires. kCancelled after Stop().
  absl::Status Throttle(int64_t bytes) ABSL_LOCKS_EXCLUDED(mutex_);

  const Options options_;
  storage::Clock* const clock_;
  const std::unique_ptr<RepositoryInspector> inspector_;
  std::unique_ptr<PeerRepair> peers_;  // Until Stop().
  Scrubber scrubber_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar call_ended_;
  ScrubQueue queue_ ABSL_GUARDED_BY(mutex_);
  std::optional<RepositoryId> offered_ ABSL_GUARDED_BY(mutex_);
  absl::Duration reads_paid_until_ ABSL_GUARDED_BY(mutex_);
  int calls_ ABSL_GUARDED_BY(mutex_) = 0;
  std::once_flag stop_once_;
  storage::Worker worker_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SCRUB_WORKER_H_
