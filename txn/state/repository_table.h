// The repositories that are open in memory, by id, and which of them have changes that are not on disk yet.
//
// Those that nobody uses are closed beyond a budget: their refs, and what is known of their packs, would fill the memory of a
// server with many repositories. Some sixty bytes are kept, from which one is opened again unnoticed: two states of one
// repository never live at a time.
//
// Thread-safe. A RepositoryState stays valid as long as somebody holds its pointer.
#ifndef REPOTXN_TXN_REPOSITORY_TABLE_H_
#define REPOTXN_TXN_REPOSITORY_TABLE_H_

#include <atomic>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/format/catalogue.h"
#include "txn/packs/store_packs.h"
#include "txn/state/repository_state.h"

namespace repotxn::txn {

class RepositoryTable {
 public:
  // All must outlive the table. Without `inventories` no repository has one.
  RepositoryTable(storage::FileSystem* fs, StorePacks* packs, InventoryTable* inventories = nullptr)
      : fs_(fs), packs_(packs), inventories_(inventories) {}

  // The state of a repository, made from its row when it is not open yet.
  std::shared_ptr<RepositoryState> Get(const RepositoryId& id, const RepositoryRow& row)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // The state if Get() was called since the store was opened, else nullptr.
  std::shared_ptr<RepositoryState> Find(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // What is remembered of the repository if it was closed or suspended. Does not count as a use.
  std::optional<ClosedRepository> FindClosed(const RepositoryId& id) const ABSL_LOCKS_EXCLUDED(mutex_);

  // Closes what Get() and Find() were not asked for since the last call and nobody holds. Those that were used after
  // `kept_since` are only suspended, the most recent first, as far as they fit into `bytes_max`. Both times are monotonic.
  // Cost: a look at each that is open.
  void CloseUnused(absl::Duration now = {}, absl::Duration kept_since = {}, int64_t bytes_max = 0) ABSL_LOCKS_EXCLUDED(mutex_);
  bool IsOpen(const RepositoryId& id) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Closes one repository now, if nobody holds it.
  void CloseIfIdle(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);

  // Forgets a repository that was purged.
  void Remove(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);

  void MarkDirty(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Repositories marked since the last TakeDirty().
  std::vector<std::shared_ptr<RepositoryState>> Dirty() const ABSL_LOCKS_EXCLUDED(mutex_);
  // The same, and clears the marks.
  std::vector<std::shared_ptr<RepositoryState>> TakeDirty() ABSL_LOCKS_EXCLUDED(mutex_);
  // All that are open.
  std::vector<std::shared_ptr<RepositoryState>> All() const ABSL_LOCKS_EXCLUDED(mutex_);
  int64_t open_count() const ABSL_LOCKS_EXCLUDED(mutex_);
  int64_t set_aside_count() const { return set_aside_count_->load(); }

  // Drops the versions that no snapshot at or above `oldest` needs. Visits only the repositories
  // that were marked since the last call or have such a version.
  struct Trimmed {
    int64_t bytes = 0;  // of the versions that remain, except dirty ones of repositories set aside
    int64_t visited = 0;
  };
  Trimmed Trim(wal::Lsn oldest) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Open {
    std::shared_ptr<RepositoryState> state;
    bool is_used = false;
    absl::Duration used_at{};                  // When CloseUnused() last found it in use.
    std::optional<int64_t> suspended_bytes{};  // Set if it has been suspended since.
    // As Trim() last saw them.
    wal::Lsn next_trim = wal::Lsn::Max();
    int64_t bytes = 0;
  };
  // Ordered, so that a background round is reproducible.
  using Ids = absl::btree_set<RepositoryId>;

  std::shared_ptr<RepositoryState> FindLocked(const RepositoryId& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::shared_ptr<RepositoryState> OpenLocked(const RepositoryId& id, const ClosedRepository& closed)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::vector<std::shared_ptr<RepositoryState>> StatesOf(const Ids& ids) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // `state` must be the only pointer beside that of the table, and not marked as used.
  void CloseIfAtRest(const std::shared_ptr<RepositoryState>& state) ABSL_LOCKS_EXCLUDED(mutex_);
  // RepositoryState::Suspend(), and a note of its result.
  std::optional<int64_t> Suspend(RepositoryState& state) ABSL_LOCKS_EXCLUDED(mutex_);
  void Account(Open* open, wal::Lsn next_trim, int64_t bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::FileSystem* const fs_;
  StorePacks* const packs_;
  InventoryTable* const inventories_;
  const std::shared_ptr<std::atomic<int64_t>> set_aside_count_ = std::make_shared<std::atomic<int64_t>>(0);
  storage::Mutex trim_mutex_{storage::MutexRank::kSnapshot};  // one Trim() at a time
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // A repository is in one of them at most; what is marked is open.
  absl::flat_hash_map<RepositoryId, Open> open_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<RepositoryId, ClosedRepository> closed_ ABSL_GUARDED_BY(mutex_);
  Ids dirty_ ABSL_GUARDED_BY(mutex_);
  Ids keeping_ ABSL_GUARDED_BY(mutex_);
  absl::btree_set<std::pair<wal::Lsn, RepositoryId>> trim_at_ ABSL_GUARDED_BY(mutex_);  // by Open::next_trim
  int64_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;                                           // sum of Open::bytes
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPOSITORY_TABLE_H_
