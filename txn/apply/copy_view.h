// repositories/ as a backup or a copy for another node reads it.
//
// A copy reads files one by one and then replays the log over them. That fails for a batch that
// converts a repository or whose backend has linked files, because it removes files with refs that
// no later entry mentions. Before the first such batch, the materializer therefore hard-links the
// repository's ref storage (refs/ref_storage.h) into staging/, and an open view reads it there from
// then on. Batches never wait for a view, and a view never starts over.
//
// Both classes are thread-safe.
#ifndef REPOTXN_TXN_APPLY_COPY_VIEW_H_
#define REPOTXN_TXN_APPLY_COPY_VIEW_H_

#include <atomic>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/file_system.h"
#include "txn/disk/leftovers.h"
#include "txn/format/layout.h"
#include "txn/packs/pack_gate.h"
#include "txn/state/repository_state.h"
#include "txn/state/repository_table.h"

namespace repotxn::txn {

// Errors: those of the file system, and kUnavailable once refs could not be held.
class CopyView {
 public:
  // Both must outlive the view.
  explicit CopyView(storage::FileSystem* fs, Leftovers* leftovers = nullptr);
  // Removes what it holds. After a crash, opening the store does.
  ~CopyView();
  CopyView(const CopyView&) = delete;
  CopyView& operator=(const CopyView&) = delete;

  absl::StatusOr<std::vector<storage::DirectoryEntry>> List(const storage::StorePath& path);
  absl::StatusOr<storage::FileInfo> Stat(const storage::StorePath& path);
  absl::StatusOr<std::string> ReadLink(const storage::StorePath& path);
  absl::StatusOr<std::unique_ptr<storage::ReadableFile>> OpenForRead(
      const storage::StorePath& path);
  // kDataLoss if the repository's backend has linked files and one is missing or damaged.
  absl::Status CheckLinkedFiles(const RepositoryId& id, ObjectFormat format);

 private:
  friend class CopyViews;

  // The caller holds the repository's latch.
  absl::Status Hold(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::StatusOr<bool> IsHeld(const RepositoryId& id) const ABSL_LOCKS_EXCLUDED(mutex_);
  storage::StorePath HeldDirectory(const RepositoryId& id) const { return root_ / id.ToHex(); }
  // Calls `read` with the directory that has the repository's ref storage, perhaps twice.
  template <typename Read>
  auto ReadRefStorage(const RepositoryId& id, Read read);
  // Calls `read` with the place of `path`, perhaps twice.
  template <typename Read>
  auto ReadPath(const storage::StorePath& path, Read read);

  storage::FileSystem* const fs_;
  Leftovers* const leftovers_;  // may be null
  const storage::StorePath root_;
  PackGate* gate_ = nullptr;  // Set before the view is shared.
  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  bool has_files_ ABSL_GUARDED_BY(mutex_) = false;
  std::set<RepositoryId> held_ ABSL_GUARDED_BY(mutex_);
  absl::Status failure_ ABSL_GUARDED_BY(mutex_);
};

// The open views of a store.
class CopyViews {
 public:
  // All must outlive this object.
  CopyViews(storage::FileSystem* fs, const RepositoryTable* repositories,
            Leftovers* leftovers = nullptr)
      : fs_(fs), repositories_(repositories), leftovers_(leftovers) {}

  // Nothing that the view shows is older than this call, so read the rows of a copy first. Waits
  // for the batches that are running; the caller must hold no latch.
  std::shared_ptr<CopyView> Open() ABSL_LOCKS_EXCLUDED(mutex_);

  // Call either with the latch held: before a batch is written, or before the refs are replaced in
  // some other way. The only error is a full disk, which would fail the write too. Any other
  // failure is the view's.
  absl::Status BeforeBatch(const RepositoryId& id, const RepositoryState::Batch& batch);
  absl::Status BeforeRewrite(const RepositoryId& id) ABSL_LOCKS_EXCLUDED(mutex_);

  // A view reads live files without the latch. If this is false under a latch, none reads before
  // that is released.
  bool HasOpenView() ABSL_LOCKS_EXCLUDED(mutex_);

  // Later views read evicted files from the bucket through `gate`.
  void set_gate(PackGate* gate) { gate_.store(gate); }

 private:
  storage::FileSystem* const fs_;
  const RepositoryTable* const repositories_;
  std::atomic<PackGate*> gate_{nullptr};
  Leftovers* const leftovers_;  // may be null
  storage::Mutex mutex_{storage::MutexRank::kLeaf};
  std::vector<std::weak_ptr<CopyView>> views_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_COPY_VIEW_H_
