// Makes snapshot directories and keeps those that can be shared.
//
// A directory is made under the repository's latch right after the repository was materialized to the newest committed
// LSN, so it shows exactly that LSN [hard case A13]. It is shared as long as nothing was committed in the repository since.
// A directory keeps no pack on disk. Each of its readers holds the packs of the time at which it came.
//
// If we die: snapshots/ is wiped at open.
//
// Thread-safe. Mutex: rank kSnapshot, not held while a directory is made.
#ifndef REPOTXN_TXN_SNAPSHOT_MAKER_H_
#define REPOTXN_TXN_SNAPSHOT_MAKER_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "objects/repack/derived_watch.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/apply/materializer.h"
#include "txn/snapshot.h"
#include "txn/state/publisher.h"
#include "txn/state/repository_state.h"
#include "txn/state/snapshot_registry.h"

namespace repotxn::txn {

// Whether snapshots leave out this path and what is below it: Git writes it in place, or it is nobody's.
bool IsLeftOutOfSnapshots(absl::string_view name);

// The absolute path of the live object directory that a snapshot of the store borrows from.
const std::string& LiveObjectsOf(const SnapshotDirectory& snapshot);

class ExclusiveSnapshot;

class SnapshotMaker {
 public:
  // All must outlive the maker and every snapshot it made. `opening`: a random number of this opening of the store. It
  // stands in the names of the directories, so that none is used twice: neither a hook that outlived the process before
  // nor a snapshot that its owner keeps for too long can touch another's [hard case B16].
  SnapshotMaker(storage::FileSystem* fs, Materializer* materializer, const Publisher* publisher, uint64_t opening);
  ~SnapshotMaker();

  // A shared snapshot at the newest committed LSN or later. Only one is built at a time for a repository; other callers
  // wait for it, and one of them builds the next if it failed or is too old for them. The caller holds its objects.
  absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> Share(RepositoryState* repository)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // A snapshot that nobody else uses, which shows the repository at `at` and borrows from exactly `borrowed`. That begins with its
  // own object directory. Null if its refs or files have changed since `at`. The caller holds its objects.
  absl::StatusOr<std::unique_ptr<ExclusiveSnapshot>> Acquire(RepositoryState* repository, wal::Lsn at,
                                                             std::vector<storage::StorePath> borrowed) ABSL_LOCKS_EXCLUDED(mutex_);
  // Keeps it for a later Acquire(). No process may still work in it.
  void Release(std::unique_ptr<ExclusiveSnapshot> snapshot) ABSL_LOCKS_EXCLUDED(mutex_);
  // Links everything of the repository that a snapshot has, except objects/, into an existing directory, replacing
  // what is there. Returns the LSN that it shows, and its refs in `image` unless that is null.
  absl::StatusOr<wal::Lsn> LinkInto(RepositoryState* repository, const storage::StorePath& directory,
                                    std::shared_ptr<const refs::RefImage>* image = nullptr);
  // The same for whoever holds the latch already and says which committed LSN the directory is to show.
  absl::Status LinkAt(RepositoryState* repository, wal::Lsn target, const storage::StorePath& directory)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(repository->latch());
  // A path below snapshots/ that was never used in the life of this store.
  storage::StorePath NewPath();
  // Makes `directory` with objects/ and its alternates line in it, and nothing else yet. An error may leave parts.
  absl::Status MakeObjectsOnly(const RepositoryState& repository, const storage::StorePath& directory);
  // What SnapshotDirectory::GitSettings() says, for any child that reads the live object directory `objects`.
  std::vector<std::string> GitSettingsFor(const storage::StorePath& objects, ObjectFormat format) {
    return derived_.SettingsFor(objects, format);
  }
  // Gives up the kept ones that nobody has used for `idle_rounds_max` calls: a kept one has links to the files that were
  // overwritten since.
  void DropUnused(int idle_rounds_max) ABSL_LOCKS_EXCLUDED(mutex_);
  // The repositories whose loose refs have made snapshots costly since the last call (PackCounts::HaveLinksCostARewrite()).
  absl::flat_hash_set<RepositoryId> TakeCostly() ABSL_LOCKS_EXCLUDED(costly_mutex_);

  // Stops reusing the snapshots made so far: files of a repository have been repaired or accepted. It neither waits nor does I/O.
  void Invalidate() { ++invalidations_; }

  int64_t made() const { return made_.load(std::memory_order_relaxed); }
  int64_t shared() const { return shared_.load(std::memory_order_relaxed); }
  int64_t live() const { return live_.load(std::memory_order_relaxed); }

 private:
  class Directory;
  friend const std::string& LiveObjectsOf(const SnapshotDirectory& snapshot);
  // The one that was released last, or null.
  std::unique_ptr<ExclusiveSnapshot> TakeReleased(const storage::StorePath& objects) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> Make(RepositoryState* repository);
  // A snapshot that is new enough, or null: then the caller has to build one and take its id out of building_.
  std::shared_ptr<const SnapshotDirectory> FindOrBeginBuilding(RepositoryState* repository) ABSL_LOCKS_EXCLUDED(mutex_);

  storage::FileSystem* const fs_;
  Materializer* const materializer_;
  const Publisher* const publisher_;
  const uint64_t opening_;
  objects::DerivedWatch derived_;
  std::atomic<uint64_t> count_{0};
  std::atomic<int64_t> made_{0}, shared_{0}, live_{0};

  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  struct Shared {
    std::shared_ptr<const SnapshotDirectory> directory;
    int idle_rounds = 0;
    uint64_t invalidations = 0;  // The count before the directory was made.
  };
  absl::flat_hash_map<RepositoryId, Shared> newest_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<ExclusiveSnapshot>> released_ ABSL_GUARDED_BY(mutex_);  // The oldest comes first.
  absl::flat_hash_set<RepositoryId> building_ ABSL_GUARDED_BY(mutex_);
  storage::CondVar built_;
  std::atomic<uint64_t> invalidations_{0};
  storage::Mutex costly_mutex_{storage::MutexRank::kLeaf};
  absl::flat_hash_set<RepositoryId> costly_ ABSL_GUARDED_BY(costly_mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_SNAPSHOT_MAKER_H_
