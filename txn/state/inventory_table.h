// The stored inventories of a store, and the repositories that disagree with theirs.
//
// An open repository keeps its inventory in memory (txn/state/inventory_state.h). Its row is
// written before a checkpoint and before the repository is closed:
//
//   i/<repository id>   the LSN of the last entry that it contains, then txn/format/inventory.h
//   i/                  the applied LSN, in decimal, up to which the rows were kept
//
// A row may be ahead of the applied position, in a store, a backup or a copy. Replay then skips the
// entries that it contains. A release that keeps no inventories moves the applied position past
// "i/", and all rows are dropped at the next start.
//
// Thread-safe. The metadata store and the clock must outlive it.
#ifndef REPOTXN_TXN_STATE_INVENTORY_TABLE_H_
#define REPOTXN_TXN_STATE_INVENTORY_TABLE_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/kv/metadata_store.h"
#include "txn/format/inventory.h"
#include "txn/scrub.h"

namespace repotxn::txn {

class RepositoryState;

inline constexpr absl::string_view kInventoryPrefix = "i/";
std::string InventoryKey(const RepositoryId& id);
// kDataLoss if it is malformed.
absl::StatusOr<RepositoryInventory> DecodeInventoryRow(absl::string_view row);

class InventoryTable {
 public:
  struct Options {
    bool is_replica = false;
    // Whether a creation begins an inventory without saying so.
    bool begins_at_creation = false;
    // False drops the rows, as in a cluster in which some member may not keep them.
    bool keeps_rows = true;
    // The files of the refs that differ from what this node wrote. It is called under the latch.
    std::function<std::vector<FileDamage>(const RepositoryId&)> changed_ref_files = nullptr;
    // Repairs what needs no other copy, before a repository's first use. No latch is held.
    std::function<void(const RepositoryId&)> before_first_use = nullptr;
    // They keep a summary of each repository's refs for its next load. Both or neither are set.
    std::function<std::optional<refs::BulkSummary>(const RepositoryId&)> summary_of = nullptr;
    std::function<void(const RepositoryId&, const refs::BulkSummary&)> note_summary = nullptr;
  };
  using Blocked = std::map<RepositoryId, std::vector<FileDamage>>;

  InventoryTable(storage::MetadataStore* metadata, storage::Clock* clock)
      : metadata_(metadata), clock_(clock) {}

  // Call it once, before any repository is opened. Errors: those of the metadata store.
  absl::Status Open(wal::Lsn applied, Options options);
  const Options& options() const { return options_; }

  // Nothing if there is no row. Errors: those of the metadata store, and kDataLoss.
  absl::StatusOr<std::optional<RepositoryInventory>> Load(const RepositoryId& id);
  // Writes the rows of `states` that are out of date, without a sync.
  absl::Status Store(const std::vector<std::shared_ptr<RepositoryState>>& states);
  // Adds the row "i/" to the batch of a checkpoint, after a Store() of all open repositories.
  void AddApplied(wal::Lsn applied, storage::MetadataBatch* batch);
  void NotePurged(const RepositoryId& id);

  // After a crash or a copy, the disk of a replica can be ahead of its log. Until the node has
  // caught up once, a difference is therefore no proof of damage.
  bool is_caught_up() const { return is_caught_up_.load(); }
  void NoteCaughtUp() { is_caught_up_.store(true); }

  // Whether a repository may have appeared without an inventory since the last call.
  bool TakeMissing() { return has_missing_.exchange(false); }
  void NoteMissing() { has_missing_.store(true); }

  // Empty `damage` ends the block.
  void SetBlocked(const RepositoryId& id, std::vector<FileDamage> damage);
  Blocked blocked() const;
  // `wake` is called, under a mutex, when a repository becomes blocked. For `patience` after that,
  // AwaitRepair() waits. A null `wake` ends all waits.
  void SetRepairer(std::function<void()> wake, absl::Duration patience);
  // Returns whether it has waited and the repository is not blocked any more.
  bool AwaitRepair(const RepositoryId& id);

 private:
  struct Block {
    std::vector<FileDamage> damage;
    absl::Duration since;  // Monotonic.
  };

  storage::MetadataStore* const metadata_;
  storage::Clock* const clock_;
  Options options_;
  std::atomic<bool> is_caught_up_{true};
  std::atomic<bool> has_missing_{true};

  storage::Mutex store_mutex_{storage::MutexRank::kSnapshot};
  // Set until the first row is written, since a store from an earlier release has no row "i/".
  std::optional<wal::Lsn> unwritten_applied_ ABSL_GUARDED_BY(store_mutex_);

  mutable storage::Mutex mutex_{storage::MutexRank::kLeaf};
  storage::CondVar unblocked_;
  std::set<RepositoryId> purged_ ABSL_GUARDED_BY(mutex_);  // Their rows are still there.
  std::map<RepositoryId, Block> blocked_ ABSL_GUARDED_BY(mutex_);
  std::function<void()> wake_repairer_ ABSL_GUARDED_BY(mutex_);
  absl::Duration patience_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_STATE_INVENTORY_TABLE_H_
