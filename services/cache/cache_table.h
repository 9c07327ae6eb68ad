// Which repositories take space on this node, who holds them, and in which order they were used.
// A repository without packs on the disk takes no memory. Does no I/O. Thread-safe.
#ifndef REPOTXN_SERVICES_CACHE_CACHE_TABLE_H_
#define REPOTXN_SERVICES_CACHE_CACHE_TABLE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "storage/base/sync.h"
#include "storage/id128.h"
#include "wal/lsn.h"

namespace repotxn::txn::cache {

struct Usage {
  int64_t bytes = 0;
  int64_t evictable = 0;
  int64_t backlog = 0;
  // Stands for the last use until there is one.
  absl::Time written = absl::InfinitePast();
  // When the owner has something to upload or to retire.
  absl::Time due = absl::InfiniteFuture();
  // It has something to upload, but no inventory to check that against.
  bool is_stuck = false;
  int64_t stranded = 0;  // Packs; see Holdings::IsStranded().
};

class CacheTable {
 public:
  // Waits for an eviction of one of them to end. Returns those that may lack files. `now` makes
  // them the most recently used.
  std::vector<RepositoryId> Hold(absl::Span<const RepositoryId> ids, std::optional<absl::Time> now);
  void Release(absl::Span<const RepositoryId> ids);
  // The caller holds it.
  void SetWhole(const RepositoryId& id, bool is_whole);

  // The entry at `lsn` has changed its files or records, and added `bytes`.
  void NoteChanged(const RepositoryId& id, wal::Lsn lsn, int64_t bytes);
  // Those that have to be measured. One stays listed while an entry after `committed` concerns it.
  std::vector<RepositoryId> TakeChanged(wal::Lsn committed);
  void SetUsage(const RepositoryId& id, const Usage& usage);
  // Those that are due by `time`, the earliest first.
  std::vector<RepositoryId> Due(absl::Time time) const;
  std::optional<RepositoryId> FindStuck() const;

  // Whether there is something to upload or to evict.
  bool CanShrink() const;
  // The least recently used repository that has something to evict, is not held, was not put off
  // beyond `now`, and is not chosen already. End the choice with PutOff().
  std::optional<RepositoryId> ChooseVictim(absl::Time now);
  void PutOff(const RepositoryId& id, absl::Time until);
  // False if it is held or being evicted. Otherwise nobody gets a hold until EndEviction().
  bool BeginEviction(const RepositoryId& id);
  void EndEviction(const RepositoryId& id);

  struct Totals {
    int64_t bytes = 0, backlog = 0, repositories = 0, reserved = 0, stranded = 0;
  };
  Totals totals() const;
  // Reserves `bytes` if they fit into both the cache size and the free space of the disk.
  bool Reserve(int64_t bytes, int64_t cache_bytes, int64_t free_bytes);
  void Unreserve(int64_t bytes);
  // Returns when there may be more room, or after `timeout`.
  void AwaitChange(absl::Duration timeout);

 private:
  struct Entry {
    Usage usage;
    std::optional<absl::Time> used;
    absl::Time put_off_until = absl::InfinitePast();
    int holds = 0;
    bool is_whole = false;
    bool is_evicting = false;
  };
  using Order = std::set<std::pair<absl::Time, RepositoryId>>;

  // All changes of an entry go through here, which keeps the totals and the orders right.
  void Change(const RepositoryId& id, absl::FunctionRef<void(Entry&)> change)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar changed_;
  absl::flat_hash_map<RepositoryId, Entry> entries_ ABSL_GUARDED_BY(mutex_);
  Order victims_ ABSL_GUARDED_BY(mutex_), due_ ABSL_GUARDED_BY(mutex_);
  std::map<RepositoryId, wal::Lsn> unmeasured_ ABSL_GUARDED_BY(mutex_);
  Totals totals_ ABSL_GUARDED_BY(mutex_);
  absl::Time last_use_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn::cache

#endif  // REPOTXN_SERVICES_CACHE_CACHE_TABLE_H_
