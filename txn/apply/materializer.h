// Writes committed versions into the repositories, in batches, behind the commits.
//
// A batch of a repository ends at one LSN and coalesces per name, under the repository's latch; when the latch is
// released the disk equals exactly that LSN. The repository's ref backend (refs/ref_backend.h) writes the refs. Other
// files are not synced: a crash loses the disk's state, never an entry, and recovery writes the final state again.
//
// A batch first writes out the committed packs, so no ref on the disk names an object that is not there.
//
// What stands in the way of a committed entry is moved to lost-found/ and reported, never deleted, and never makes a
// batch fail [hard case B6].
//
// Thread-safe.
#ifndef REPOTXN_TXN_MATERIALIZER_H_
#define REPOTXN_TXN_MATERIALIZER_H_

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "refs/ref_backend.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/apply/copy_view.h"
#include "txn/apply/directory_writer.h"
#include "txn/apply/file_checksums.h"
#include "txn/apply/transaction_payload.h"
#include "txn/disk/leftovers.h"
#include "txn/state/repository_state.h"
#include "txn/state/repository_table.h"
#include "txn/state/row_space.h"
#include "txn/state/snapshot_registry.h"

namespace repotxn::txn {

class ReplayedPacks;
class PackKeeper;

class Materializer {
 public:
  // All must outlive the materializer.
  Materializer(storage::FileSystem* fs, RepositoryTable* repositories, RowSpace* rows,
               const SnapshotRegistry* registry, FileChecksums* checksums = nullptr, Leftovers* leftovers = nullptr,
               PackKeeper* keeper = nullptr);
  ~Materializer();

  // What came of a round.
  struct Round {
    // Not OK: the round was given up, for a reason that is everybody's, such as a full disk.
    absl::Status status;
    // Repositories whose own directories could not be written. They stay marked as dirty.
    std::vector<std::shared_ptr<RepositoryState>> behind;
    // The repositories whose batches were postponed lack nothing up to this LSN.
    wal::Lsn postponed_at = wal::Lsn::Max();
  };
  // Brings every repository, symlink and row to `target`, a committed LSN. Afterwards all of them show at least it, but for
  // repositories that are behind, and are set aside, and for paths that could not be written, which later rounds try again.
  // `now` is monotonic; those that failed before are tried when it is worth it, or all of them.
  // kWhatIsDue is kWhatIsWorthIt, and also leaves out repositories that postpone their batch.
  enum class Try : uint8_t { kWhatIsWorthIt, kAll, kWhatIsDue };
  Round MaterializeAll(wal::Lsn target, absl::Duration now, Try which) ABSL_LOCKS_EXCLUDED(mutex_);
  // A checkpoint may pass the entries of paths that could not be written, and of purged repositories whose directories
  // could not be moved. It stores them as rows "m/owed/<path>" and "m/owed/@id/<id in hex>" with empty values.
  // LoadOwedPaths() takes them up again before the log is replayed.
  void AddOwedPaths(storage::MetadataBatch* rows) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status LoadOwedPaths(storage::MetadataStore* metadata, wal::Lsn applied) ABSL_LOCKS_EXCLUDED(mutex_);
  // Brings one repository to `target` now.
  absl::Status MaterializeRepository(RepositoryState* repository, wal::Lsn target)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(repository->latch());
  // Makes `content` the refs of the directory, durably, whatever it holds. Follow it with ReloadRefs().
  absl::Status ReplaceRefs(RepositoryState* repository, const refs::RefBackend& backend, refs::RefBackend::Content content)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(repository->latch());
  // Loads the image again after a repair. If the disk cannot be read, no batch is written until it can: one that edits
  // the old image would undo the repair and lose refs.
  absl::Status ReloadRefs(RepositoryState* repository) ABSL_EXCLUSIVE_LOCKS_REQUIRED(repository->latch())
      ABSL_LOCKS_EXCLUDED(stale_mutex_);

  // Directory work of an entry: idempotent, so that recovery can do it again.
  absl::Status CreateRepositoryDirectory(const wal::CreateRepository& created);
  // Makes the skeleton ahead of the commit, where CreateRepositoryDirectory finds it.
  absl::Status StageSkeleton(const wal::CreateRepository& created);
  void DiscardSkeleton(const RepositoryId& id);
  absl::Status LinkPack(const wal::AddPack& pack, const TransactionId& transaction_id, absl::Time created_at) {
    return PlacePack(pack, transaction_id, created_at, nullptr);
  }
  // The same with the temporary files of `payload`, which may be null.
  absl::Status PlacePack(const wal::AddPack& pack, const TransactionId& transaction_id, absl::Time created_at,
                         TransactionPayload* payload);
  // Makes objects/pack if it is missing, and moves away what stands in its place.
  absl::Status EnsurePackDirectory(const RepositoryId& id);
  // Puts or removes a file that Git derives. If we die between any two of an entry, a reader finds each name's file there,
  // old or new (objects/format/derived_path.h), and recovery does all of them again.
  absl::Status ReplaceDerived(const wal::ReplaceDerived& derived, const TransactionId& transaction_id);
  // Replaces the alternates file of a repository; without any it is removed.
  absl::Status WriteAlternates(const ChangedAlternates& changed);
  // Takes the directory of a purged repository out of the way; absent is fine. `state` is null when it is not open.
  // After a failure EmptyPendingDelete() tries again.
  absl::Status CondemnDirectory(const RepositoryId& id, RepositoryState* state);
  // Gives the directory of a repository, and what its adoption set aside, to `target` below the root (a purge of another
  // kind). What stands at the target is moved to lost-found/.
  absl::Status ReleaseDirectory(const RepositoryId& id, absl::string_view target, RepositoryState* state);
  // Makes the symlink of a path, or the directory of a group, again. `row` is the path's newest; none: it is given up.
  absl::Status RepairPath(absl::string_view path, const std::optional<std::string>& row) ABSL_LOCKS_EXCLUDED(mutex_);
  // Moves what is at `path` to lost-found/ and reports it; an empty directory is just removed.
  absl::Status MoveToLostFound(const storage::StorePath& path) { return writer_.ClearObstacle(path); }
  // Removes what CondemnDirectory() took out of the way. May take long; a crash leaves the rest for the next call.
  absl::Status EmptyPendingDelete();

  // Returns the result of a sync, after recording a failure in has_failed_sync().
  absl::Status NoteSync(absl::Status synced) { return writer_.NoteSync(std::move(synced)); }
  // Whether a sync has failed, for good: a later one that "succeeds" proves nothing about what was written before.
  bool has_failed_sync() const { return writer_.has_failed_sync(); }

  Leftovers* leftovers() const { return leftovers_; }
  CopyViews* copy_views() { return &copy_views_; }
  int64_t batches() const { return batches_.load(std::memory_order_relaxed); }
  // What was moved to lost-found/, for the operator.
  std::vector<std::string> lost_found() const { return writer_.lost_found(); }

 private:
  // Puts every file and directory of the skeleton again: what a crash left of a creation may be torn. Later changes of
  // the same files are in the log too and come back.
  absl::Status RewriteSkeleton(const wal::CreateRepository& created);
  // The same for a directory that stood elsewhere (txn/apply/adopted_directory.cc).
  absl::Status AdoptRepositoryDirectory(const wal::CreateRepository& created);
  absl::Status PutBack(const storage::StorePath& directory, const storage::StorePath& trash);
  absl::Status RemoveEmptyTree(const storage::StorePath& directory);
  absl::Status SetAside(const storage::StorePath& directory, const storage::StorePath& trash, absl::string_view path);
  // The target is there already: fine when it is our file, else replaced, since it may be a copy that a crash has torn.
  absl::Status RelinkPack(const storage::StorePath& source, const storage::StorePath& target);
  // Puts a file of a pack whose content is in its entry at `target`.
  absl::Status PlaceInline(const wal::PayloadFile& file, TransactionPayload* payload, const storage::StorePath& target);
  absl::Status PlaceLinked(const storage::StorePath& source, int64_t bytes, const storage::StorePath& target);
  // Makes `target` a link to the payload file `source`, or a copy where there can be no link.
  absl::Status LinkPayload(const storage::StorePath& root, const storage::StorePath& source, int64_t bytes,
                           const storage::StorePath& target);
  absl::Status WriteFiles(const RepositoryState& repository, const RepositoryState::Batch& batch,
                          const refs::RefBackend& backend);
  absl::Status MaterializeRows(wal::Lsn target, absl::Duration now, Try which) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // A path that cannot be written must not hold the others back, so only a full disk is an error.
  absl::Status WriteOwedPaths() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status WritePath(absl::string_view path, const std::string& row);
  absl::Status CondemnOnce(const RepositoryId& id);
  // What a path that was given up leaves: a symlink, the directory of a group. Anything else stays.
  absl::Status RemovePath(absl::string_view path);
  absl::Status RemoveLink(absl::string_view path);
  absl::Status RemoveGroupDirectory(absl::string_view path);

  bool HasStaleImage(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(stale_mutex_);
  void NoteWritten(const RepositoryId& id, absl::string_view path, std::optional<absl::string_view> content);

  storage::FileSystem* const fs_;
  RepositoryTable* const repositories_;
  RowSpace* const rows_;
  const SnapshotRegistry* const registry_;
  FileChecksums* const checksums_;  // may be null
  Leftovers* const leftovers_;      // may be null
  PackKeeper* const keeper_;        // may be null

  // One round of MaterializeAll at a time.
  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  // The highest target of a round that has succeeded.
  wal::Lsn reached_ ABSL_GUARDED_BY(mutex_);
  // The repositories that such a round has last postponed, each with what had been reached before it was first postponed.
  std::map<RepositoryId, wal::Lsn> postponed_ ABSL_GUARDED_BY(mutex_);
  // A path whose symlink or directory is not on disk yet.
  struct OwedPath {
    std::optional<std::string> row;  // none: it is given up
    bool has_failed = false;
  };
  std::map<std::string, OwedPath> owed_paths_ ABSL_GUARDED_BY(mutex_);
  // It is never reset, because the checkpoint that would delete the rows may fail.
  bool may_have_owed_rows_ ABSL_GUARDED_BY(mutex_) = false;
  absl::Duration paths_retry_at_ ABSL_GUARDED_BY(mutex_);
  storage::Mutex pending_delete_mutex_{storage::MutexRank::kLeaf};
  storage::Mutex stale_mutex_{storage::MutexRank::kLeaf};
  std::set<RepositoryId> stale_images_ ABSL_GUARDED_BY(stale_mutex_);
  std::set<RepositoryId> uncondemned_ ABSL_GUARDED_BY(stale_mutex_);  // purged, with their directories still in place
  std::atomic<int64_t> batches_{0};
  DirectoryWriter writer_{fs_, leftovers_};
  const std::unique_ptr<ReplayedPacks> replayed_packs_;
  CopyViews copy_views_{fs_, repositories_, leftovers_};
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_MATERIALIZER_H_
