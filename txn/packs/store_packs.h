// Which packs the repositories of a store have. Private to the library.
//
// A repository's directory is listed once, at its first use. From then on only published entries
// and repairs change the answer, and the directory merely stores the files. All changes of one
// entry become visible together.
//
// A set names files and does not keep them. Whoever opens them by name needs a hold
// (txn/state/file_hold.h) that began before the set was taken. A lookup needs none, because it
// takes a newer set when a file has gone.
//
// Errors of the calls that list: those of the file system and of `pools_of`. A repository without a
// directory has no packs. Thread-safe. Its mutex is innermost, and is not held over I/O. The
// arguments of the constructor must outlive it, and it must outlive the calls of its lookups.
#ifndef REPOTXN_TXN_PACKS_STORE_PACKS_H_
#define REPOTXN_TXN_PACKS_STORE_PACKS_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "objects/read/object_lookup.h"
#include "objects/read/open_packs.h"
#include "objects/read/pack_set.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/format/entry_effects.h"
#include "txn/format/layout.h"
#include "txn/packs/pack_keeper.h"
#include "txn/packs/repository_packs.h"

namespace repotxn::txn {

class StorePacks {
 public:
  using PoolsOf = std::function<absl::StatusOr<std::vector<RepositoryId>>(const RepositoryId&)>;

  // Without a `keeper`, all packs are on the disk. Without `pools_of`, the alternates files tell.
  explicit StorePacks(
      storage::FileSystem* fs, PackKeeper* keeper = nullptr, PoolsOf pools_of = nullptr,
      const objects::OpenPacks::Limits& limits = objects::OpenPacks::LimitsOfProcess());

  // What is known of the repository stays for as long as somebody has the result.
  std::shared_ptr<const RepositoryPacks> Pin(const RepositoryId& id);

  // See RepositoryPacks. Each `at` is a snapshot in use. NewestNames(), NamesAt() and a Lister()
  // of the newest packs also list the pack directory, and leave out a pack whose files are gone.
  absl::StatusOr<objects::SharedPackSet> Newest(const RepositoryId& id);
  absl::StatusOr<std::vector<std::string>> NewestNames(const RepositoryId& id);
  absl::StatusOr<objects::SharedPackSet> Readable(const RepositoryId& id, wal::Lsn at,
                                                  wal::Lsn held_since);
  absl::StatusOr<std::vector<std::string>> NamesAt(const RepositoryId& id, wal::Lsn at,
                                                   RemovedPacks removed = RemovedPacks::kAbort);
  bool HadPackAt(const RepositoryId& id, absl::string_view name, wal::Lsn at) const;
  // Answers with Readable() for the object directory of a repository, and lists any other.
  // Without arguments that is Newest().
  objects::PackLister Lister(wal::Lsn at = wal::Lsn::Max(),
                             std::function<wal::Lsn(const RepositoryId&)> held_since = nullptr);
  // Searches the newest packs of the repository and its pools. It follows a new link but not an
  // unlink, which a reader of older refs would not survive. Open another when unlinks() changes.
  absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> OpenLookup(const RepositoryId& id,
                                                                    ObjectFormat format);
  uint64_t unlinks() const { return unlinks_.load(); }

  // Call it before the first file of a pack is placed. `is_created`: the entry makes the
  // repository, with an empty directory. The result is kLive if a listing fails, since placing the
  // files may clear the way.
  enum class Arrival : uint8_t { kNew, kLive, kRemoved };
  Arrival Announce(const wal::AddPack& pack, wal::Lsn lsn, bool is_created);
  // The files have been placed, or the attempt has failed. They may have replaced others.
  void NotePlaced(const wal::AddPack& pack, ObjectFormat format);
  // In LSN order. Reads nothing. Returns the added packs that had been removed.
  std::vector<const wal::AddPack*> Publish(const EntryEffects& effects, wal::Lsn lsn);
  // For the rows of an earlier process, and for a removal that recovery does not repeat.
  void LoadRemoval(const RepositoryId& id, const std::string& name, wal::Lsn lsn);
  void Forget(const RepositoryId& id, const std::string& name);

  // Of the removed packs that have not been forgotten.
  int64_t removed_count() const { return removed_count_.load(); }
  int64_t RemovedBytes() const;
  // Zero unless the pack is one of them.
  wal::Lsn RemovalOf(const RepositoryId& id, absl::string_view name) const;
  bool IsRemoved(const RepositoryId& id, absl::string_view name,
                 wal::Lsn at = wal::Lsn::Max()) const {
    const wal::Lsn removal = RemovalOf(id, name);
    return removal != wal::Lsn::Zero() && removal <= at;
  }
  // In the order of their removal. Those of all repositories, unless `only` is set.
  std::vector<PackRecord> RemovedUpTo(wal::Lsn lsn, const RepositoryId* only = nullptr) const;
  bool HasRemovedUpTo(const RepositoryId& id, wal::Lsn lsn) const;
  // Deletes the files of removed packs of one repository, without a sync, and drops those from
  // `*packs` that have been added again. The caller holds the repository's latch, for which an
  // entry waits whose pack is Arrival::kRemoved.
  absl::Status DeleteFiles(const RepositoryId& id, std::vector<PackRecord>* packs);

  // Makes the next use list the directory again, because it may have changed without an entry.
  void Relist(const RepositoryId& id);
  void RelistAll();
  // The same after files were replaced, which readers have to open anew.
  void Reload(const RepositoryId& id);
  // While `fault` is not OK, published packs may lack their files, and a miss or a set returns it.
  void SetFault(const RepositoryId& id, absl::Status fault);
  // The files of a pack were unlinked or replaced, and an open descriptor would keep their space.
  void Close(const RepositoryId& id, absl::string_view name);
  // Closes the repository's live packs. Their next reader opens them again.
  void CloseAll(const RepositoryId& id);
  // Closes the packs of the repositories that nobody uses, and forgets what a listing would tell
  // the snapshots from `oldest` on.
  void CloseUnused(wal::Lsn oldest);
  // Null unless a reader has left the pack open.
  std::shared_ptr<const objects::Pack> FindOpen(const RepositoryId& id,
                                                absl::string_view name) const {
    return open_packs_->Find(layout::PackFile(id, name, ""));
  }
  const std::shared_ptr<objects::OpenPacks>& open_packs() const { return open_packs_; }

 private:
  class Supplier;
  using Repository = std::shared_ptr<RepositoryPacks>;
  using Chain = std::vector<Repository>;

  const Repository& Get(const RepositoryId& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Calls `use` under the mutex, once the repository is listed.
  template <typename Use>
  auto WithListing(const RepositoryId& id, Use use)
      -> decltype(use(std::declval<RepositoryPacks&>()));
  absl::Status List(RepositoryPacks& repository) ABSL_LOCKS_EXCLUDED(mutex_);
  // Appends the repository and its pools, nearest first. Stops at one that needs a listing, and
  // returns it.
  Repository AddChain(const RepositoryId& id, Chain* chain) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  wal::Lsn LastRelinkOfChain(const RepositoryId& id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Calls `change`, and counts the removed packs that it makes or takes.
  template <typename Change>
  void ChangeRemoved(const RepositoryId& id, Change change) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::FileSystem* const fs_;
  PackKeeper* const keeper_;
  const PoolsOf pools_of_;
  const std::shared_ptr<objects::OpenPacks> open_packs_;
  std::atomic<int64_t> removed_count_{0};
  std::atomic<uint64_t> unlinks_{0};

  mutable storage::Mutex mutex_{storage::MutexRank::kInnermost};
  absl::flat_hash_map<RepositoryId, Repository> repositories_ ABSL_GUARDED_BY(mutex_);
  absl::btree_set<RepositoryId> with_removed_ ABSL_GUARDED_BY(mutex_);
  wal::Lsn last_relink_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_PACKS_STORE_PACKS_H_
