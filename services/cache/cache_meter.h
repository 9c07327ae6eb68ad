// Keeps the CacheTable in step with the log and the disk. Thread-safe. The arguments must outlive
// it.
#ifndef REPOTXN_SERVICES_CACHE_CACHE_METER_H_
#define REPOTXN_SERVICES_CACHE_CACHE_METER_H_

#include <atomic>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "absl/container/btree_set.h"
#include "services/cache/bucket_records.h"
#include "services/cache/cache_table.h"

namespace repotxn::txn::cache {

// What a repository takes, and when it next needs the owner. Pure.
Usage UsageOf(const Holdings& holdings, absl::Duration settle_time);

class CacheMeter {
 public:
  CacheMeter(BucketRecords* records, CacheTable* table) : records_(records), table_(table) {}

  // Called for each entry before it becomes visible. Does no I/O. Returns the bytes that it adds.
  int64_t NoteEntry(const EntryEffects& effects, wal::Lsn lsn);

  // After an error, the repository is measured again later.
  absl::Status Measure(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Measures what has changed, and the next repositories of the pass that follows the start.
  absl::Status Advance() ABSL_LOCKS_EXCLUDED(pass_mutex_);
  // Also completes that pass.
  absl::Status MeasureAll(const storage::CancellationToken& cancel);
  bool has_passed() const { return has_passed_.load(); }

  // The other repositories of the partition that may have the pack of `bundle`: the holders of its
  // object, those that had a pack of that name when they were measured, and those that could not be
  // measured.
  absl::StatusOr<std::set<RepositoryId>> TwinsOf(const RepositoryId& id, const Bundle& bundle)
      ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  void NotePacks(const RepositoryId& id, const Holdings& holdings)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  BucketRecords* const records_;
  CacheTable* const table_;
  // Held by Advance(), so that its caller can rely on the changes that another has taken.
  storage::Mutex pass_mutex_{storage::MutexRank::kLifecycle};
  std::string pass_after_ ABSL_GUARDED_BY(pass_mutex_);
  std::atomic<bool> has_passed_{false};
  // Keeps an older measurement from overwriting a newer one.
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  // The same pairs in both orders. To save memory, a pack is a hash of its partition and stem.
  absl::btree_set<std::pair<uint64_t, RepositoryId>> by_pack_ ABSL_GUARDED_BY(mutex_);
  absl::btree_set<std::pair<RepositoryId, uint64_t>> by_repository_ ABSL_GUARDED_BY(mutex_);
  std::set<RepositoryId> unmeasured_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_CACHE_METER_H_
