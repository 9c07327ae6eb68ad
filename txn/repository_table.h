// The repositories that are open in memory, by id, and which of them have changes that are not on disk yet.
//
// One that nobody uses is closed: its refs, and what is known of its packs, would fill the memory of a server with many
// repositories. Some sixty bytes are kept, from which it is opened again unnoticed: two states of one repository never live
// at a time.
//
// Thread-safe. A RepositoryState stays valid as long as somebody holds its pointer.
#ifndef REPOTXN_TXN_REPOSITORY_TABLE_H_
#define REPOTXN_TXN_REPOSITORY_TABLE_H_

#include <memory>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "objects/open_packs.h"
#include "storage/file_system.h"
#include "storage/sync.h"
#include "txn/catalogue.h"
#include "txn/condemned_files.h"
#include "txn/repository_state.h"

namespace repotxn::txn {

class RepositoryTable {
 public:
  // Both must outlive the table.
  RepositoryTable(storage::FileSystem* fs, const CondemnedFiles* condemned)
      : fs_(fs),
        condemned_(condemned),
        open_packs_(std::make_shared<objects::OpenPacks>(objects::OpenPacks::LimitsOfProcess())) {}

  // The state of a repository, made from its row when it is not open yet.
  std::shared_ptr<RepositoryState> Get(const RepositoryId& id, const RepositoryRow& row)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // The state if Get() was called since the store was opened, else nullptr.
  std::shared_ptr<RepositoryState> Find(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);

  // Closes what Get() and Find() were not asked for since the last call and nobody holds. Cost: a look at each that is open.
  void CloseUnused() ABSL_LOCKS_EXCLUDED(mutex_);

  // Forgets a repository that was purged.
  void Remove(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);

  void MarkDirty(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  // Repositories marked since the last TakeDirty().
  std::vector<std::shared_ptr<RepositoryState>> Dirty() const ABSL_LOCKS_EXCLUDED(mutex_);
  // The same, and clears the marks.
  std::vector<std::shared_ptr<RepositoryState>> TakeDirty() ABSL_LOCKS_EXCLUDED(mutex_);
  // Those that may keep versions or young packs: marked, by MarkDirty() too, since the last call.
  void MarkKeeping(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  std::vector<std::shared_ptr<RepositoryState>> TakeKeeping() ABSL_LOCKS_EXCLUDED(mutex_);
  // All that are open.
  std::vector<std::shared_ptr<RepositoryState>> All() const ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  struct Open {
    std::shared_ptr<RepositoryState> state;
    bool is_used = false;
  };
  // Ordered, so that a background round is reproducible.
  using Ids = absl::btree_set<RepositoryId>;

  std::shared_ptr<RepositoryState> FindLocked(const RepositoryId& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::shared_ptr<RepositoryState> OpenLocked(const RepositoryId& id, const ClosedRepository& closed)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::vector<std::shared_ptr<RepositoryState>> StatesOf(const Ids& ids) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::FileSystem* const fs_;
  const CondemnedFiles* const condemned_;
  const std::shared_ptr<objects::OpenPacks> open_packs_;  // of all repositories
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  // A repository is in one of them at most; what is marked is open.
  absl::flat_hash_map<RepositoryId, Open> open_ ABSL_GUARDED_BY(mutex_);
  absl::flat_hash_map<RepositoryId, ClosedRepository> closed_ ABSL_GUARDED_BY(mutex_);
  Ids dirty_ ABSL_GUARDED_BY(mutex_);
  Ids keeping_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPOSITORY_TABLE_H_
