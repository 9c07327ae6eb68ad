// The committed state of a store by LSN: the catalogue, keys, refs and files, and the snapshots
// that read them. Each `at` below must be a snapshot in use. Thread-safe. The arguments of the
// constructor must outlive it.
#ifndef REPOTXN_TXN_STATE_COMMITTED_STATE_H_
#define REPOTXN_TXN_STATE_COMMITTED_STATE_H_

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/kv/metadata_store.h"
#include "txn/packs/pack_gate.h"
#include "txn/packs/store_packs.h"
#include "txn/state/file_hold.h"
#include "txn/state/inventory_table.h"
#include "txn/state/publisher.h"
#include "txn/state/repository_table.h"
#include "txn/state/row_space.h"
#include "txn/state/snapshot_registry.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

struct HoldRequest {
  HoldOwner owner = HoldOwner::kReader;
  PackRequest download{};  // Only for files on the disk.
  HoldStrength strength = HoldStrength::kOnDisk;
  // kCurrentFiles, or an LSN that is not older than a snapshot of the caller. Unset: the newest.
  std::optional<wal::Lsn> since{};
  // No other process reads the files under this hold, so they need not be written out.
  bool is_in_process = false;
};

class CommittedState {
 public:
  // Both callbacks may run under the publisher's mutex.
  CommittedState(StoreRoot* root, std::unique_ptr<storage::MetadataStore> metadata,
                 std::function<void()> wake_background,
                 std::function<void(const RepositoryId&)> on_purged);

  // Sets the committed position to the end of the log. Only metadata() and rows() may be used
  // before this call.
  void Start(const wal::LogTail& tail);
  // Reads which packs await deletion.
  absl::Status LoadRemovedPacks();

  // Visits the rows whose keys begin with `prefix` in order, until `visit` fails. Without `at`,
  // each page is read at a snapshot of its own, so that a long walk keeps no old versions.
  absl::Status VisitRows(absl::string_view prefix, std::optional<wal::Lsn> at,
                         absl::FunctionRef<absl::Status(const Row&)> visit);

  absl::StatusOr<std::optional<PathRow>> LookUpPath(absl::string_view path, wal::Lsn at);
  // The repository at `path` now; kNotFound.
  absl::StatusOr<RepositoryId> IdOf(const RepositoryPath& path);
  // Includes deleted repositories. Nullopt if it never existed or is purged.
  absl::StatusOr<std::optional<RepositoryRow>> RowOf(const RepositoryId& id, wal::Lsn at);
  // Unadopt, a purge on request and a purge on another node do not wait for readers, to whom the
  // directory would look empty. Call it after opening the state: a later purge marks the state.
  absl::StatusOr<bool> WasPurgedAfter(const RepositoryId& id, wal::Lsn at);
  // Both return kNotFound for a deleted repository.
  absl::StatusOr<std::shared_ptr<RepositoryState>> StateOf(const RepositoryId& id, wal::Lsn at);
  absl::StatusOr<RepositoryInfo> Describe(const RepositoryId& id, wal::Lsn at);
  absl::StatusOr<std::vector<RepositoryInfo>> ListRepositories(absl::string_view prefix,
                                                               absl::string_view after, int limit);
  absl::StatusOr<std::vector<RepositoryInfo>> ListDeleted(wal::Lsn snapshot);
  std::shared_ptr<RepositoryState> OpenState(const RepositoryId& id, const RepositoryRow& row);
  // Null unless the repository is open.
  std::shared_ptr<RepositoryState> FindState(const RepositoryId& id) const {
    return repositories_->Find(id);
  }

  // The state of a repository that is known to be live at `at` without reading its row; else null.
  std::shared_ptr<RepositoryState> FindLiveState(const RepositoryId& id, wal::Lsn at);
  // The caller has read the row at `at`, and the repository is not deleted.
  static void NoteLive(RepositoryState* state, wal::Lsn at) {
    state->seen_at().live.store(at.value());
  }

  absl::StatusOr<std::vector<RepositoryId>> AlternatesOf(const RepositoryId& id, wal::Lsn at);
  // The same, and usually reads no row if there are none.
  absl::StatusOr<std::vector<RepositoryId>> AlternatesOf(RepositoryState* state, wal::Lsn at);
  // The repository and all that it borrows from, nearest first.
  absl::StatusOr<std::vector<RepositoryId>> ChainOf(const RepositoryId& id, wal::Lsn at);
  absl::StatusOr<std::vector<LinkRow>> LinksTo(const RepositoryId& pool, wal::Lsn at);
  // Direct and indirect borrowers, deleted ones included.
  absl::StatusOr<std::set<RepositoryId>> BorrowersOf(const RepositoryId& id, wal::Lsn at);
  // Whether Git could still find a lost object in a pack of the chain that awaits deletion.
  bool HasRemovedObjectsOnDisk(const RepositoryId& id);
  // kFailedPrecondition if so, or if the chain lost objects after `since`.
  absl::Status CheckNoObjectsRemoved(const RepositoryId& id, wal::Lsn since);
  // Rises when an entry removes a link from the disk, and again when it is published.
  uint64_t unlinks() const { return unlinks_.load(); }
  void NoteUnlink() { unlinks_.fetch_add(1); }

  // Opens the repositories of an entry that was not staged here, because PublishEntry() must not
  // fail or wait for the disk.
  absl::StatusOr<std::vector<std::shared_ptr<RepositoryState>>> OpenStatesOf(
      const EntryEffects& effects, wal::Lsn at);
  // Adds the versions of a durable entry. Called in LSN order. Moves from `effects.keys`.
  //
  // It reads nothing, and cannot fail, if the entry's repositories are open. In recovery the tables
  // may be ahead and lack a row, so that it has to look again. After an error the entry is only
  // partly published, and the store must not open.
  absl::Status PublishEntry(EntryEffects& effects, wal::Lsn lsn);
  // `observer` sees each entry before it becomes visible. Set it before the first one is published.
  void set_entry_observer(std::function<void(const EntryEffects&, wal::Lsn)> observer) {
    entry_observer_ = std::move(observer);
  }
  // Drops versions that no snapshot from `oldest` on needs. Returns OverlayBytes().
  int64_t TrimVersions(wal::Lsn oldest);
  // During recovery, when nobody reads: keeps only the newest version of each file and row. Returns
  // the bytes that are left.
  int64_t DropReplacedVersions();
  // Holds the repositories and their pools, which the result lists in order. For files on the disk,
  // the caller must hold no mutex, and the errors are those of PackGate::Hold().
  absl::StatusOr<FileHold> Hold(absl::Span<const RepositoryId> ids, const HoldRequest& request);
  // The same without the pools. An unset `since` stands for kCurrentFiles here.
  absl::StatusOr<FileHold> HoldOnly(std::vector<RepositoryId> ids, const HoldRequest& request);
  // The deletion of a pack that the entry at `removed` has replaced.
  FileRemoval DeletionOfPack(const RepositoryId& id, wal::Lsn removed) const;
  FileRemoval DeletionOf(const PackRecord& pack) const;
  // Null unless the store uses a bucket.
  PackGate* gate() const { return gate_.load(std::memory_order_acquire); }
  void set_gate(PackGate* gate) { gate_.store(gate); }
  int64_t OverlayBytes() const { return overlay_bytes_.load(std::memory_order_relaxed); }

  wal::Lsn committed_lsn() const { return publisher_->committed_lsn(); }
  const StoreRoot& root() const { return *root_; }
  storage::FileSystem* file_system() const { return root_->file_system(); }
  storage::MetadataStore* metadata() { return metadata_.get(); }
  RowSpace* rows() { return rows_.get(); }
  InventoryTable* inventories() { return &inventories_; }
  // Writes the inventories that have changed to the metadata store, without a sync.
  absl::Status StoreInventories() { return inventories_.Store(repositories_->All()); }
  StorePacks& packs() const { return *packs_; }
  RepositoryTable* repositories() { return repositories_.get(); }
  Publisher* publisher() { return publisher_.get(); }
  SnapshotRegistry* registry() { return registry_.get(); }
  const std::shared_ptr<SnapshotRegistry>& shared_registry() { return registry_; }

 private:
  // Whether the rows and alternates of all repositories are the same at two snapshots. Both are
  // published, so a change between them would be counted already. False if `seen` is zero.
  bool IsCatalogueSame(uint64_t seen, wal::Lsn at) const;

  StoreRoot* const root_;
  const std::function<void()> wake_background_;
  const std::function<void(const RepositoryId&)> on_purged_;
  std::function<void(const EntryEffects&, wal::Lsn)> entry_observer_;
  const std::unique_ptr<storage::MetadataStore> metadata_;
  const std::unique_ptr<RowSpace> rows_;
  std::unique_ptr<StorePacks> packs_;
  InventoryTable inventories_{metadata_.get(), root_->clock()};
  std::unique_ptr<RepositoryTable> repositories_;
  std::unique_ptr<Publisher> publisher_;
  std::shared_ptr<SnapshotRegistry> registry_;
  std::atomic<PackGate*> gate_{nullptr};
  std::atomic<int64_t> overlay_bytes_{0};
  std::atomic<uint64_t> unlinks_{0};
  std::atomic<uint64_t> purged_lsn_{0};  // of the newest purge
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_COMMITTED_STATE_H_
