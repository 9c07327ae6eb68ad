// The gate: it holds repositories, and has each downloaded once however many callers wait for it.
// Downloads have their own threads, so a slow or vanished client holds up no other. A store without
// background threads downloads on the thread of the first caller.
//
// Thread-safe. The arguments must outlive it.
#ifndef REPOTXN_SERVICES_CACHE_DOWNLOAD_QUEUE_H_
#define REPOTXN_SERVICES_CACHE_DOWNLOAD_QUEUE_H_

#include <array>
#include <atomic>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "services/cache/downloader.h"
#include "storage/base/worker.h"

namespace repotxn::txn::cache {

class DownloadQueue {
 public:
  DownloadQueue(BucketRecords* records, StoreBucket* bucket, std::shared_ptr<CacheTable> table,
                Downloader* downloader, storage::CancellationToken closing)
      : records_(records),
        bucket_(bucket),
        table_(std::move(table)),
        downloader_(downloader),
        closing_(std::move(closing)) {}

  // As PackGate::Hold(). Sets `*was_cached`, if that is not null, also after an error.
  absl::StatusOr<PackHold> Hold(absl::Span<const RepositoryId> ids, const PackRequest& request,
                                bool* was_cached = nullptr);
  // Call it after `closing` is cancelled. Waits for the downloads to end.
  void Stop() ABSL_LOCKS_EXCLUDED(mutex_);
  int64_t waiting() const { return waiting_.load(); }

 private:
  struct Job {
    RepositoryId id;
    bool is_patient = false;  // Whether a long command has asked for it.
    PackHold hold;
    DownloadProgress progress;
    absl::Duration begun = storage::MonotonicNow();
    std::optional<absl::Status> result;  // Guarded by the mutex.
  };
  using Jobs = std::vector<std::shared_ptr<Job>>;

  PackHold Adopt(absl::Span<const RepositoryId> held);
  std::shared_ptr<Job> Join(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  void Work() ABSL_LOCKS_EXCLUDED(mutex_);
  void Run(Job& job) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Await(const Jobs& jobs, const PackRequest& request) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Explain(const RepositoryId& id, const absl::Status& cause);

  BucketRecords* const records_;
  StoreBucket* const bucket_;
  const std::shared_ptr<CacheTable> table_;
  Downloader* const downloader_;
  const storage::CancellationToken closing_;
  std::atomic<int64_t> waiting_{0}, waiting_long_{0};
  storage::Mutex mutex_{storage::MutexRank::kRegistry};
  storage::CondVar changed_;
  std::map<RepositoryId, std::shared_ptr<Job>> jobs_ ABSL_GUARDED_BY(mutex_);
  std::deque<std::shared_ptr<Job>> queued_ ABSL_GUARDED_BY(mutex_);
  std::array<storage::Worker, 8> workers_;  // They start when they are needed.
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_DOWNLOAD_QUEUE_H_
