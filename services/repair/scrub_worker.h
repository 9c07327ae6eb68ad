// Runs the scrubber in the background and on demand: private to txn/.
//
// One thread makes the passes and gives repositories their first inventory. Another looks after
// those that are blocked, so that their repair never waits for a long scan.
//
// Thread-safe. Stop() must return before the store closes.
#ifndef REPOTXN_TXN_SCRUB_WORKER_H_
#define REPOTXN_TXN_SCRUB_WORKER_H_

#include <memory>
#include <mutex>

#include "services/repair/inventory_keeper.h"
#include "services/repair/scrub_schedule.h"
#include "services/repair/scrubber.h"
#include "storage/base/sync.h"
#include "storage/base/worker.h"

namespace repotxn::txn {

class ScrubWorker {
 public:
  struct Options {
    absl::Duration interval;  // Zero: no passes.
    int64_t bytes_per_second = 0;
    absl::Duration inventory_interval;  // Zero: first inventories only on demand.
    bool has_threads = false;
  };
  // `peers` is null on a single node. The raw pointers must outlive the worker.
  ScrubWorker(const Options& options, storage::FileSystem* fs, storage::Clock* clock,
              storage::MetadataStore* metadata, std::unique_ptr<RepositoryInspector> inspector,
              std::unique_ptr<PeerRepair> peers, InventoryKeeper* keeper);
  ~ScrubWorker() { Stop(); }

  // Scrubs one repository, or everything, on the calling thread and at full speed.
  absl::StatusOr<ScrubReport> Run(const std::optional<RepositoryId>& id,
                                  const ScrubRequest& request);
  // Queues the repository and those that it borrows from.
  void Suspect(const RepositoryId& id);
  // Offers the repository for a spot check. The latest offer is taken when the budget allows.
  void Offer(const RepositoryId& id);
  // See Store::EstablishInventories().
  absl::Status EstablishInventories();
  // Those of the scrubber, with what has blocked a repository since its last scrub.
  RepositoryScrub StatusOf(const RepositoryId& id);
  ScrubOverview Overview();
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
  // Runs `call` unless the worker has stopped, and makes Stop() wait for it.
  absl::Status Enter(absl::FunctionRef<absl::Status()> call) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<Scrubber::Result> Scrub(const RepositoryId& id, const Scrubber::Options& options);
  absl::Status Establish(const RepositoryId& id, bool is_throttled);
  // Takes one repository of `*due`, after looking for more if it is empty. Returns when to go on.
  absl::Duration AdvanceInventories(std::vector<RepositoryId>* due);
  void RepairLoop();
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
  InventoryKeeper* const keeper_;
  InventoryTable* const inventories_;
  Scrubber scrubber_;

  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar call_ended_;
  ScrubQueue queue_ ABSL_GUARDED_BY(mutex_);
  std::optional<RepositoryId> offered_ ABSL_GUARDED_BY(mutex_);
  absl::Duration reads_paid_until_ ABSL_GUARDED_BY(mutex_);
  int calls_ ABSL_GUARDED_BY(mutex_) = 0;
  std::once_flag stop_once_;
  storage::Worker worker_;
  storage::Worker repairer_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SCRUB_WORKER_H_
