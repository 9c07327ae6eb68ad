// Constructs the parts of the cache, runs their threads, and answers for them. In a store that has
// no bucket it does nothing until the format level shows that another node has attached one.
//
// Thread-safe. The arguments must outlive it. `replica` and `replication` are null on a single
// node.
#ifndef REPOTXN_SERVICES_CACHE_CACHE_SERVICE_H_
#define REPOTXN_SERVICES_CACHE_CACHE_SERVICE_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "services/bucket_cache.h"
#include "services/cache/bucket_keeper.h"
#include "services/cache/download_queue.h"
#include "services/cache/read_probe.h"
#include "services/cache/tag_packer.h"
#include "txn/state/store_root.h"

namespace repotxn::txn::cache {

class CacheService final : public BucketCache, public PackGate {
 public:
  CacheService(StoreRoot* root, CommittedState* state, Materializer* materializer,
               CommitPipeline* pipeline, Checkpointer* checkpointer, RefPacker* ref_packer,
               ReplicaEngine* replica, const Replication* replication, bool was_closed_cleanly);
  ~CacheService() override { Stop(); }

  // Call it once the store is open, and then now and again.
  void StartIfInUse();
  void SetLossSink(BucketKeeper::LossSink sink) { keeper_.SetLossSink(std::move(sink)); }
  // Cancels all work, and waits for its end.
  void Stop() ABSL_LOCKS_EXCLUDED(mutex_);
  // Called for each entry before it becomes visible.
  void NoteEntry(const EntryEffects& effects, wal::Lsn lsn);
  // See Collector::Search(). Finds nothing if no bucket is attached.
  absl::Status Search(BucketSearch* search, bool deletes, const storage::CancellationToken& cancel);

  CacheStatus Status() override;
  bool is_in_use() const override { return records_.files().is_enabled(); }
  absl::StatusOr<bool> IsCached(const RepositoryPath& path) override;
  absl::StatusOr<PackHold> Hold(const RepositoryPath& path, absl::Time deadline,
                                const CacheControl& control) override;
  absl::StatusOr<int64_t> Upload(const CacheControl& control) override;
  absl::StatusOr<int64_t> Evict(const RepositoryPath& path) override;
  absl::Status RunRound() override;
  absl::Status Attach() override;
  absl::Status Claim() override;
  absl::Status Detach(const CacheControl& control) override;

  absl::StatusOr<PackHold> Hold(absl::Span<const RepositoryId> ids,
                                const PackRequest& request) override;
  absl::StatusOr<std::unique_ptr<storage::ReadableFile>> Stream(
      const storage::StorePath& path) override;
  absl::StatusOr<Checked> CheckCopies(const RepositoryId& id, Check check,
                                      const Pacer& pacer) override;
  std::vector<std::string> Restore(const RepositoryId& id,
                                   const std::vector<FileDamage>& damage) override;
  absl::StatusOr<PackHold> HoldForRelease(const RepositoryId& id) override;
  bool IsMakingRoom() override;
  void EvictFor(int64_t free_bytes, const storage::CancellationToken& cancel) override;

 private:
  // Runs `call` with a token that Stop() cancels too, and keeps Stop() waiting meanwhile.
  template <typename Call>
  auto Enter(const storage::CancellationToken& cancel, Call call) -> decltype(call(cancel));
  absl::StatusOr<std::vector<RepositoryId>> ChainOf(const RepositoryPath& path);
  // This node's part of a round: probing, measuring and evicting.
  absl::Status TendDisk(bool is_paced, const storage::CancellationToken& cancel)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Downloads a repository and removes its markers.
  absl::StatusOr<PackHold> BringBack(const RepositoryId& id,
                                     const storage::CancellationToken& cancel);
  absl::Status BringAllBack(const CacheControl& control);
  // Brings back what this node lacks because it was away during a detachment.
  absl::Status FinishDetachment(bool is_paced, const storage::CancellationToken& cancel)
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status CheckAllWouldFit(const storage::CancellationToken& cancel);
  void RunLoop(storage::Worker& worker, absl::FunctionRef<absl::Status()> round);

  Materializer* const materializer_;
  CommitPipeline* const pipeline_;
  storage::CancellationSource closing_;
  BucketRecords records_;
  // Otherwise older readers have passed no gate, and nothing may be evicted.
  const bool was_in_use_at_open_ = records_.files().is_enabled();
  StoreBucket bucket_{&records_};
  const std::shared_ptr<CacheTable> table_ = std::make_shared<CacheTable>();
  CacheMeter meter_{&records_, table_.get()};
  TagPacker tags_;
  CachePeers peers_;
  ReadProbe probe_{&records_, &bucket_, &peers_};
  Evictor evictor_;
  Downloader downloader_{&records_, &bucket_, table_.get(), &meter_, &evictor_, &peers_};
  DownloadQueue downloads_{&records_, &bucket_, table_, &downloader_, closing_.get_token()};
  BucketKeeper keeper_;
  std::atomic<bool> has_gates_{false};
  std::atomic<bool> has_started_{false};
  std::atomic<int64_t> hits_{0}, misses_{0}, unmeasured_bytes_{0};
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar call_ended_;
  int calls_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Status eviction_failure_ ABSL_GUARDED_BY(mutex_);
  absl::Time eviction_retry_at_ ABSL_GUARDED_BY(mutex_);
  absl::Duration finish_detachment_at_ ABSL_GUARDED_BY(mutex_);  // Infinite once it is done.
  storage::Worker disk_worker_, bucket_worker_, grant_worker_;
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_CACHE_SERVICE_H_
