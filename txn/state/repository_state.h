// One open repository in memory: its committed refs and files as of any snapshot in use, and what its disk shows.
//
// Refs are answered from memory alone: the image of the disk (a refs::RefImage at one LSN, replaced by the
// materializer at the end of a batch) under the versions that are newer. Image and versions are looked at under one
// mutex, so a read cannot fall between a version that left and an image that has not come. Files are read overlay, disk,
// overlay again [hard case A13].
//
// Neither refs nor files are believed before they have been compared with the inventory, if the repository has one.
//
// The versions, the inventory, the set-aside state and the pacing are objects of their own. They share one mutex, because they
// change together, so callers reach them through this class, which also does their I/O. The pack counts need no lock.
//
// Thread-safe. Two locks: the *latch*, held by the materializer for a batch, by whoever lists a directory, links a
// snapshot, or loads the image; and a mutex held for an instant. The disk equals exactly one LSN
// (materialized_lsn()) whenever the latch is free.
#ifndef REPOTXN_TXN_REPOSITORY_STATE_H_
#define REPOTXN_TXN_REPOSITORY_STATE_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "absl/time/time.h"
#include "objects/read/object_lookup.h"
#include "refs/ref_image.h"
#include "refs/ref_name.h"
#include "refs/ref_value.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/format/entry_effects.h"
#include "txn/packs/store_packs.h"
#include "txn/state/batch_pacing.h"
#include "txn/state/inventory_state.h"
#include "txn/state/pack_counts.h"
#include "txn/state/repository_versions.h"
#include "txn/state/set_aside_state.h"
#include "txn/transaction.h"
#include "wal/lsn.h"

namespace repotxn::txn {

class InventoryTable;
struct ExpectedDirectory;
struct RefSelection;
enum class RefComparison : uint8_t;

// What has to be known of a repository that is not open: the rest is on disk.
struct ClosedRepository {
  wal::PartitionId partition = wal::kNameSpacePartition;
  ObjectFormat format = ObjectFormat::kSha1;
  bool were_packs_counted = false;
  int packs_added = 0;
  wal::Lsn objects_removed{}, changed{}, materialized{};
};

class RepositoryState : public PackCounts {
  // Gives access to one part under the mutex, which is held until the end of the full expression. It is private because
  // two of them in one expression would deadlock.
  template <typename Part>
  struct Locked {
    Part* operator->() const { return part; }
    storage::MutexLock lock;
    Part* part;
  };
  template <typename Part>
  Locked<Part> Lock(Part* part) const ABSL_LOCKS_EXCLUDED(mutex_) ABSL_NO_THREAD_SAFETY_ANALYSIS {
    return {storage::MutexLock(&mutex_), part};
  }

 public:
  using Changes = RepositoryVersions::Changes;
  using Batch = RepositoryVersions::Batch;

  // `fs`, `packs` and `inventories`, which may be null, must outlive it.
  // It adds one to `*set_aside_count` while it is set aside.
  RepositoryState(storage::FileSystem* fs, StorePacks* packs, const RepositoryId& id,
                  const ClosedRepository& closed, std::shared_ptr<std::atomic<int64_t>> set_aside_count = nullptr,
                  InventoryTable* inventories = nullptr);
  // Nothing while it holds more: versions, a fault, objects that somebody reads.
  std::optional<ClosedRepository> AsClosed() const ABSL_LOCKS_EXCLUDED(mutex_);
  // For one that stays open although nobody uses it: closes its packs, and has the next use compare the directory again.
  // Returns roughly the memory that it keeps. Nothing if it holds more (AsClosed()), or has no inventory to compare with.
  std::optional<int64_t> Suspend() ABSL_LOCKS_EXCLUDED(mutex_);

  const RepositoryId& id() const { return id_; }
  wal::PartitionId partition() const { return partition_; }
  ObjectFormat format() const { return format_; }
  const storage::StorePath& directory() const { return directory_; }

  // Reads at `at`, a snapshot in use. Errors: those of the disk; kDataLoss damaged refs; those of CheckReadable().
  absl::StatusOr<refs::RefValue> ReadRef(const refs::RefName& name, wal::Lsn at);
  absl::StatusOr<std::vector<refs::NamedRef>> ListRefs(absl::string_view prefix, wal::Lsn at);
  // Visits in name order the refs, HEAD included, that begin with `prefix` and are not less than `from`, until `visit`
  // returns false. It runs under no lock. `expected`, the likely number of visits, is positive and affects only the cost.
  absl::Status WalkRefs(absl::string_view prefix, absl::string_view from, size_t expected, wal::Lsn at,
                        refs::RefImage::Visitor visit);
  // `prefixes` come from refs::DisjointPrefixes().
  absl::StatusOr<RefSelection> SelectRefs(const std::vector<std::string>& prefixes, wal::Lsn at);
  // kDataLoss if ListRefs() leaves out a ref because its file is damaged.
  absl::Status CheckRefsAreReadable(wal::Lsn at);
  // The first ref below directory `name` whose name is greater than `after`.
  absl::StatusOr<std::optional<std::string>> NextRefBelow(absl::string_view name, absl::string_view after,
                                                          wal::Lsn at);
  absl::StatusOr<FileState> ReadFile(absl::string_view path, wal::Lsn at);
  // Reads no refs, so it also works while they are damaged.
  absl::StatusOr<RefFormat> RefFormatAt(wal::Lsn at) ABSL_LOCKS_EXCLUDED(mutex_, latch_);
  // The switch of txn/read_only.h. Reads its marker file only if IsKnownWritable() is false.
  absl::StatusOr<bool> IsReadOnly(wal::Lsn at);
  // True if the switch was found off and has not been set since. Takes no lock.
  bool IsKnownWritable(wal::Lsn at) const;
  // Entries of a directory, files and directories, without what belongs to refs and objects.
  absl::StatusOr<std::vector<std::string>> ListDirectory(absl::string_view path, wal::Lsn at);

  // The newest inventory, or its summary; nothing if there is none. Errors: those of the metadata store.
  absl::StatusOr<std::optional<RepositoryInventory>> Inventory() ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::optional<InventorySummary>> SummaryOfInventory() ABSL_LOCKS_EXCLUDED(mutex_);
  // Both compare the directory with the inventory unless that was done, and on a replica wait briefly for a repair.
  // Errors: kDataLoss the repository is blocked; those of CompareWithInventory().
  absl::Status CheckReadable() { return access_.load() >= Allowed::kReads ? absl::OkStatus() : CheckAccess(Allowed::kReads); }
  absl::Status CheckWritable() { return access_.load() == Allowed::kWrites ? absl::OkStatus() : CheckAccess(Allowed::kWrites); }
  // How often a block has ended. A copy that was made across such a moment may hold the damage.
  uint64_t recoveries() const { return recoveries_.load(); }
  // CheckReadable() for a caller who lets Git read the directory, which may have changed since the refs were loaded.
  absl::Status CheckDirectory() ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_);
  // Compares now (txn/state/inventory_check.h), and blocks or unblocks the repository. Empty without an inventory.
  // Errors: those of the disk; kAborted purged; kUnavailable it differs on a replica that has not caught up yet.
  absl::StatusOr<std::vector<FileDamage>> CompareWithInventory() ABSL_LOCKS_EXCLUDED(mutex_, latch_);
  // The items whose content a scan has found wrong. They block writes, until a later call names none.
  void NoteCorruptItems(std::vector<FileDamage> corrupt) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether `changes`, the next of another node, replace the values that this node has. Waits for no repair.
  // True if this node cannot tell, or knows of damage already.
  bool HasOldValuesOf(absl::Span<const wal::RefChange> changes) ABSL_LOCKS_EXCLUDED(mutex_, latch_);
  // The value at `at` of each ref that has a version, which all have that changed after a snapshot in use. Checks nothing.
  std::map<std::string, refs::RefValue> RefVersionsAt(wal::Lsn at) const ABSL_LOCKS_EXCLUDED(mutex_);
  // `at` is a snapshot in use.
  bool RefFormatChangedAfter(wal::Lsn at) const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->RefFormatChangedAfter(at); }
  // What the directory should hold now. Nothing without an inventory, or before it is loaded.
  std::optional<ExpectedDirectory> Expected() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_) ABSL_LOCKS_EXCLUDED(mutex_);
  // Must precede the publication of an entry that changes the inventory, unless the entry begins it.
  absl::Status LoadInventory() ABSL_LOCKS_EXCLUDED(mutex_);
  // For InventoryTable: the LSN and encoding of an inventory whose row is out of date.
  std::optional<std::pair<wal::Lsn, std::string>> UnstoredInventory() const ABSL_LOCKS_EXCLUDED(mutex_);
  void NoteInventoryStored(wal::Lsn lsn) ABSL_LOCKS_EXCLUDED(mutex_) { Lock(&inventory_)->NoteStored(lsn); }

  // Objects of the repository and its alternates; opened at first use.
  absl::StatusOr<std::shared_ptr<objects::ObjectLookup>> Objects() ABSL_LOCKS_EXCLUDED(mutex_);
  // Only its members that need no lock are for the caller. StorePacks has the rest.
  const RepositoryPacks& packs() const { return *own_packs_; }

  // The directory is about to be removed. From here on, reads that need it are kAborted and nothing is materialized.
  void NotePurged() ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status CheckNotPurged() const;

  // For each fact, a snapshot at which it was seen to hold, or zero. Those who check the fact keep them.
  struct SeenAt {
    std::atomic<uint64_t> live{0}, without_alternates{0}, without_shallow{0};
  };
  SeenAt& seen_at() { return seen_at_; }

  // Newest published entry that removed objects, since the store was opened; zero: none.
  wal::Lsn objects_removed() const { return wal::Lsn(objects_removed_.load(std::memory_order_relaxed)); }
  // See RepositoryVersions.
  std::optional<std::pair<std::string, wal::Lsn>> FindRefSetTo(const ObjectId& oid, wal::Lsn after, std::optional<wal::Lsn> kept_at) const
      ABSL_LOCKS_EXCLUDED(mutex_) {
    return Lock(&versions_)->FindRefSetTo(oid, after, kept_at);
  }
  void NoteObjectsRemoved(wal::Lsn lsn) { objects_removed_.store(lsn.value(), std::memory_order_relaxed); }

  // Adds the versions of an entry. In LSN order, by the publisher. Returns the bytes that they take.
  // `change` is the entry's change of the inventory, if it has one.
  int64_t Publish(const RepositoryEffects& effects, wal::Lsn lsn, const InventoryChange* change = nullptr) ABSL_LOCKS_EXCLUDED(mutex_);
  // For an entry that adds no versions here.
  void PublishInventory(const InventoryChange& change, wal::Lsn lsn) ABSL_LOCKS_EXCLUDED(mutex_);

  // What is not on disk as of `target`.
  Changes DirtyAt(wal::Lsn target) const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->DirtyAt(target); }

  // For the materializer, which holds the latch.
  storage::Mutex* latch() ABSL_LOCK_RETURNED(latch_) { return &latch_; }
  // Reads the refs from disk, whether or not they were read before: they have been repaired.
  absl::Status ReloadImage() ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_) ABSL_LOCKS_EXCLUDED(mutex_);
  // What has to be written so that the disk equals `target`. Loads the image when it is not there.
  absl::StatusOr<Batch> CollectBatch(wal::Lsn target) ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_);
  // Captures a file's content from disk before it is overwritten, when a snapshot older than its versions is in use.
  absl::Status CaptureFileBases(const Batch& batch, wal::Lsn oldest) ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_);
  // The disk now equals batch.target and shows `disk`.
  void FinishBatch(const Batch& batch, std::shared_ptr<const refs::RefImage> disk, wal::Lsn oldest)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_);

  // Why the directory could not be written the last time somebody tried: the repository is *set aside*, and takes no
  // commits until a batch succeeds. OK otherwise.
  absl::Status fault() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&set_aside_)->fault(); }
  // Returns whether it was not set aside before. For whoever holds the latch, so that a fault never comes after the batch
  // that has mended it. `now` is monotonic: IsWorthATry() says when to try again, later and later up to a minute.
  bool SetAside(const absl::Status& fault, absl::Duration now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_) {
    return Lock(&set_aside_)->NoteFailure(fault, now);
  }
  // Nothing is materialized while it does (txn/apply/deferred_work.h).
  void SetOwesDirectoryWork(bool owes, bool changes_objects = false) ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_);
  // Fails while it does, and once the repository is purged.
  absl::Status CheckNotDeferred() const ABSL_LOCKS_EXCLUDED(mutex_);
  // For borrowers: the fault while a committed pack or link may be missing from the directory.
  absl::Status CheckObjectsAreInPlace() const ABSL_LOCKS_EXCLUDED(mutex_);
  bool IsWorthATry(absl::Duration now) const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&set_aside_)->IsWorthATry(now); }

  // Whether a background round should leave the changes in memory for now. A batch may rewrite the bulk of the refs, so a
  // large one is rewritten only after a delay in proportion to its size, or once many of its refs have changed.
  // Refs also stay while the disk `lacks_packs`, which a batch would have to write before they can be merged.
  bool ShouldPostponeBatch(absl::Duration now, bool lacks_packs) const ABSL_LOCKS_EXCLUDED(mutex_);
  // A background round has written `bytes` of the bulk.
  void NoteBulkWritten(size_t bytes, absl::Duration now) ABSL_LOCKS_EXCLUDED(mutex_);
  // The refs on disk; null until they are read.
  std::shared_ptr<const refs::RefImage> disk_refs() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->disk(); }

  // An upper bound on the size of NewestLooseRefs().
  int64_t loose_refs_bound() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->loose_refs_bound(); }
  // Loose object refs of the newest state (HEAD and symbolic refs do not count), and their values. None if the
  // backend needs no packing or is about to change.
  absl::StatusOr<std::vector<refs::NamedRef>> NewestLooseRefs() ABSL_LOCKS_EXCLUDED(mutex_);

  // Drops versions that were kept for snapshots below `oldest`.
  void Trim(wal::Lsn oldest) ABSL_LOCKS_EXCLUDED(mutex_);
  // See VersionTable::DropReplaced().
  int64_t DropReplacedVersions() ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->DropReplacedFiles(); }
  bool has_dirty() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->has_dirty(); }
  // Unless something is dirty, Trim() has nothing to do for an `oldest` below this.
  wal::Lsn next_trim() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->next_trim(); }
  int64_t overlay_bytes() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->bytes(); }
  // Of them, what is not on disk yet.
  int64_t dirty_bytes() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->dirty_bytes(); }
  // Newest entry that changed refs or files here, and newest that the disk shows.
  wal::Lsn changed_lsn() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->changed_lsn(); }
  wal::Lsn materialized_lsn() const ABSL_LOCKS_EXCLUDED(mutex_) { return Lock(&versions_)->materialized_lsn(); }

 private:
  enum class Allowed : uint8_t { kNothing, kReads, kWrites };

  absl::Status CheckAccess(Allowed wanted) ABSL_LOCKS_EXCLUDED(mutex_, latch_);
  absl::Status CheckAccessLatched(Allowed wanted) ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<std::vector<FileDamage>> CompareLatched(RefComparison comparison) ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // Fails if the file at `path` was read from the disk as `found`, and the inventory has another.
  absl::Status CheckFileOnDisk(absl::string_view path, const FileState& found, const storage::FileInfo& info)
      ABSL_LOCKS_EXCLUDED(mutex_);
  void ApplyToInventory(const InventoryChange& change, wal::Lsn lsn) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Follows every change of the verdict, so that the table lists exactly the blocked repositories.
  void AnnounceVerdict() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  // Fails while the creation of the directory is deferred: it would read as empty.
  absl::Status CheckCreated() const ABSL_LOCKS_EXCLUDED(mutex_);
  // Makes sure that the image is there; takes the latch when it is not.
  absl::Status EnsureImage() ABSL_LOCKS_EXCLUDED(mutex_, latch_);
  absl::Status LoadImage() ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<refs::RefValue> ReadLoadedRef(const refs::RefName& name, wal::Lsn at) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // What an earlier read found, if neither a commit nor anybody else has changed the file since.
  std::optional<FileState> RecallFile(absl::string_view path) ABSL_LOCKS_EXCLUDED(mutex_);
  bool HasFileVersionsBelow(absl::string_view prefix) const ABSL_LOCKS_EXCLUDED(mutex_);
  // Corrects the `names` that the disk has in the directory `path`.
  std::vector<std::string> CompleteListing(absl::string_view path, std::set<std::string> names, wal::Lsn at) const
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<const refs::RefBackend*> BackendOnDisk() ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_) ABSL_LOCKS_EXCLUDED(mutex_);
  // Whether what the disk has at `path` belongs to a ref backend and is no file of the API. That depends on the format,
  // and is always so during a conversion and for a reader at `at` who sees a migration that is not yet on disk.
  absl::StatusOr<bool> HoldsRefStorage(absl::string_view path, wal::Lsn at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_)
      ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<FileState> ReadFileUnlessRefStorage(absl::string_view path, wal::Lsn at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(latch_);

  // Constant after construction.
  storage::FileSystem* const fs_;
  StorePacks* const packs_;
  const std::shared_ptr<const RepositoryPacks> own_packs_;
  const RepositoryId id_;
  const wal::PartitionId partition_;
  const ObjectFormat format_;
  const storage::StorePath directory_;
  InventoryTable* const inventories_;

  std::atomic<Allowed> access_;  // written under mutex_
  std::atomic<uint64_t> recoveries_ = 0;
  std::atomic<bool> is_purged_{false};
  std::atomic<uint64_t> objects_removed_{0};
  SeenAt seen_at_;
  std::atomic<uint64_t> switched_at_{0};      // newest published entry that set the read-only switch
  std::atomic<uint64_t> writable_before_{0};  // one more than a snapshot at which the switch was off

  storage::Mutex latch_{storage::MutexRank::kMaterializer};

  mutable storage::Mutex mutex_{storage::MutexRank::kOverlay};
  RepositoryVersions versions_ ABSL_GUARDED_BY(mutex_);
  InventoryState inventory_ ABSL_GUARDED_BY(mutex_);
  bool is_announced_blocked_ ABSL_GUARDED_BY(mutex_) = false;
  SetAsideState set_aside_ ABSL_GUARDED_BY(mutex_);
  BatchPacing pacing_ ABSL_GUARDED_BY(mutex_);
  std::shared_ptr<objects::ObjectLookup> objects_ ABSL_GUARDED_BY(mutex_);
  uint64_t unlinks_seen_ ABSL_GUARDED_BY(mutex_) = 0;  // Before objects_ was opened.
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPOSITORY_STATE_H_
