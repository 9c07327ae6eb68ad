// The root directory of a store: its lock, its identity, its free space and the CLEAN marker.
// Thread-safe after MarkOpen(). What the environment points to must outlive it.
#ifndef REPOTXN_TXN_STATE_STORE_ROOT_H_
#define REPOTXN_TXN_STATE_STORE_ROOT_H_

#include <atomic>
#include <list>
#include <memory>
#include <utility>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "txn/disk/disk_space.h"
#include "txn/disk/leftovers.h"
#include "txn/packs/evictable_file_system.h"
#include "txn/store.h"
#include "wal/format/entry_codec.h"
#include "wal/format/format_level.h"
#include "wal/peer_link.h"
#include "wal/sequencer.h"

namespace repotxn::txn {

// What makes a store one of several replicas. All must outlive it and its handles.
struct Replication {
  StoreId store;  // the same on every node
  wal::NodeName self;
  wal::Sequencer* sequencer = nullptr;
  wal::PeerLink* link = nullptr;
  bool is_reader = false;  // Unless it is a member after all, the node keeps no payload for others.
  bool is_new_copy =
      false;  // The directory was copied from another node, and has not been open since.
  bool replaces_disk = false;  // The node had another disk, whose local consumers are gone.
};

class PackKeeper;

class StoreRoot {
 public:
  // `owned` is null or the file system of `environment`.
  StoreRoot(const Environment& environment, std::shared_ptr<storage::FileSystem> owned,
            const StoreOptions& options);
  ~StoreRoot();

  // Takes LOCK, then reads STORE or creates it. Returns whether the store holds data already.
  absl::StatusOr<bool> Open(const Replication* replication);
  // Creates missing directories and empties the temporary ones. Calls `restore_empty` first if the
  // store is a copy that lacks its empty directories.
  absl::Status PrepareDirectories(absl::FunctionRef<absl::Status()> restore_empty);
  // Durable on return.
  absl::Status RemoveCleanMarker();
  void MarkOpen() { is_closed_.store(false); }
  // The first call after MarkOpen() runs `shut_down`, writes its position to CLEAN and releases
  // LOCK. Later calls wait for it and return the same status.
  absl::Status Close(absl::FunctionRef<absl::StatusOr<wal::LogPosition>()> shut_down);

  // Call it before writing data of `level`. Durable on return; takes no lock if the store has that
  // level already. Needs PrepareDirectories(). kUnavailable once LOCK is released.
  absl::Status RaiseFormatLevel(wal::FormatLevel level) ABSL_LOCKS_EXCLUDED(level_mutex_);
  // The level that STORE is known to record durably.
  wal::FormatLevel format_level() const { return format_level_.load(); }
  // The level that the store takes although no commit needs it. Call it after Open().
  wal::FormatLevel optional_level() const;
  // See Environment.
  bool writes_as_first_release() const { return writes_as_first_release_; }

  bool is_closed() const { return is_closed_.load(); }
  // kUnavailable after Close().
  absl::Status CheckNotClosed() const;

  storage::FileSystem* file_system() const { return fs_; }
  EvictableFileSystem* evictable() { return &evictable_; }
  PackKeeper* keeper() const { return keeper_.get(); }
  storage::Clock* clock() const { return clock_; }
  storage::Random* random() const { return random_; }
  const StoreOptions& options() const { return options_; }
  DiskSpace* space() { return &space_; }
  const DiskSpace* space() const { return &space_; }
  Leftovers* leftovers() const { return &leftovers_; }
  const StoreId& store_id() const { return store_id_; }
  // The result stays valid and unchanged, also if a later call gives another.
  const StoreId& incarnation() const { return *newest_incarnation_.load(); }
  // The incarnation under which an entry of `epoch` was committed.
  StoreId IncarnationOfEntry(uint64_t epoch) const;
  // The era (wal/format/era.h) of a store that is or was in a cluster. It only rises.
  uint32_t era() const { return era_.load(); }
  void EnterEra(uint32_t era) ABSL_LOCKS_EXCLUDED(era_mutex_);
  // Gives a single node a new incarnation, durably. Call it while the store is being opened.
  absl::Status BeginIncarnation();
  // Empties staging/ and snapshots/. Call it while the store is being opened.
  absl::Status WipeTemporary();
  int lock_descriptor() const { return lock_descriptor_.load(); }

 private:
  absl::Status LockRoot();
  void ReleaseLock();
  absl::Status CreateRoot(const Replication* replication);
  absl::Status WriteCleanMarker(const wal::LogPosition& position);

  const std::shared_ptr<storage::FileSystem> owned_file_system_;
  const std::unique_ptr<PackKeeper> keeper_;
  EvictableFileSystem evictable_;
  storage::FileSystem* const fs_;
  storage::Clock* const clock_;
  storage::Random* const random_;
  const StoreOptions options_;
  const bool writes_as_first_release_;
  DiskSpace space_;
  mutable Leftovers leftovers_;
  StoreId store_id_, incarnation_;
  bool is_replica_ = false;
  storage::Mutex era_mutex_{storage::MutexRank::kInnermost};
  std::list<StoreId> later_incarnations_ ABSL_GUARDED_BY(era_mutex_);
  std::atomic<const StoreId*> newest_incarnation_{&incarnation_};
  std::atomic<uint32_t> era_{0};
  std::unique_ptr<storage::FileLock> lock_;
  std::atomic<int> lock_descriptor_{-1};
  std::atomic<bool> is_closed_{true};
  // Held while STORE is rewritten, and to release LOCK.
  storage::Mutex level_mutex_{storage::MutexRank::kMetadata};
  bool has_raise_failed_ ABSL_GUARDED_BY(level_mutex_) = false;
  std::atomic<wal::FormatLevel> format_level_{wal::kBaseFormatLevel};
  storage::Mutex close_mutex_{storage::MutexRank::kLeaf};
  storage::CondVar close_ended_;
  bool is_closing_ ABSL_GUARDED_BY(close_mutex_) = false;
  absl::Status close_status_ ABSL_GUARDED_BY(close_mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_STORE_ROOT_H_
