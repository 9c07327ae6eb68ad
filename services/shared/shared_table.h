// This node's copy of the shared rows (services/shared/shared_row.h). It keeps the local consumers
// in step with them, so that every node retains the log for every consumer. It does no network I/O.
//
// Each row is stored in the metadata store with the name of its local consumer, in the same batch
// as that consumer's position. Acknowledgements go to the ConsumerTable alone and are picked up
// from there. So is a consumer's removal, also by a program that opened the store on its own.
//
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_REPLICATION_SHARED_TABLE_H_
#define REPOTXN_TXN_REPLICATION_SHARED_TABLE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "services/shared/shared_row.h"
#include "storage/base/sync.h"
#include "storage/clock.h"
#include "storage/kv/metadata_store.h"
#include "txn/retention/consumer_table.h"

namespace repotxn::txn {

class SharedTable {
 public:
  // How a row came about that the sequencer does not have yet. This decides what happens if another
  // node has created the same one.
  enum class Origin : uint8_t {
    kPublished,
    kCreated,  // The other row counts.
    kJoined,   // The older position counts.
  };
  struct Item {
    SharedRow row;
    std::string consumer;  // The local one. Empty if there is none, or its name is taken.
    Origin origin = Origin::kPublished;
    // The local log begins after row.position. The local consumer retains what there is.
    bool lacks_log = false;
    bool is_created_here = false;
    bool is_member = false;  // This node has joined the group, and not left it.
    // The rest is not stored.
    bool is_joined = false;     // Since the store was opened.
    bool is_read_here = false;  // Since another node last advanced it.
    uint64_t proposed_generation = 0;
  };
  struct Found {
    std::string key;
    Item item;
  };

  // `on_pause` is called with this object locked.
  SharedTable(storage::MetadataStore* metadata, ConsumerTable* consumers, storage::Clock* clock,
              wal::NodeName self, std::function<void(bool is_paused)> on_pause);
  // Call it first.
  absl::Status Load() ABSL_LOCKS_EXCLUDED(mutex_);
  // Adds the rows of a store that is being copied to `batch`, and to `positions` the consumers that
  // can read a log that begins after `log_start`.
  static void Seed(const SharedRows& rows, wal::Lsn log_start, wal::Positions* positions,
                   storage::MetadataBatch* batch);

  // Merges rows of the sequencer or of another node. With `is_complete`, other keys are absent
  // there. Returns the rows to write back; a default row is to be deleted. A row that cannot be
  // stored locally is logged and left for the next call.
  SharedRows Merge(const SharedRows& remote, bool is_complete) ABSL_LOCKS_EXCLUDED(mutex_);
  // The published rows.
  SharedRows Rows() ABSL_LOCKS_EXCLUDED(mutex_);
  Item Get(const std::string& key) ABSL_LOCKS_EXCLUDED(mutex_);
  // Nothing if the consumer is absent or local.
  std::optional<Found> FindByConsumer(absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);

  // These three are durable on this node. Contracts and errors are those of Store.
  absl::Status Create(absl::string_view name, const wal::LogPosition& position, bool large_files,
                      bool is_replicated) ABSL_LOCKS_EXCLUDED(mutex_);
  absl::Status Join(absl::string_view name, absl::string_view group, const wal::LogPosition& head)
      ABSL_LOCKS_EXCLUDED(mutex_);
  // If this node has joined the group, the members that keep it alive continue from `head`.
  absl::Status Remove(absl::string_view name, const wal::LogPosition& head)
      ABSL_LOCKS_EXCLUDED(mutex_);

  // Returns whether the caller should look for a newer position before it reads.
  bool NoteRead(absl::string_view name) ABSL_LOCKS_EXCLUDED(mutex_);

  // The rows whose entries the local consumer does not retain.
  SharedRows Lacking() ABSL_LOCKS_EXCLUDED(mutex_);
  // Moves that consumer back to `row`. The caller has found the entries in the log, and keeps it
  // from being trimmed during the call.
  absl::Status Regain(const std::string& key, const SharedRow& row) ABSL_LOCKS_EXCLUDED(mutex_);

 private:
  // Picks up what has happened to the local consumer.
  void Refresh(Item* item) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::map<std::string, Item>::iterator Locate(absl::string_view name)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status MergeRow(const std::string& key, const SharedRow& remote)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Settles an unpublished row against the live row `remote`.
  absl::Status ResolveConflict(const std::string& key, const SharedRow& remote)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Makes `next` the item and updates its consumer.
  absl::Status Apply(const std::string& key, Item next) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Puts the consumer at the row's position, whatever it had. Removes the consumer `former`.
  absl::Status Place(const std::string& key, Item next, absl::string_view former = "",
                     bool is_retained = false) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  absl::Status Save(const std::string& key, Item next, storage::MetadataBatch batch = {})
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Replicates a local consumer under its own name.
  absl::Status Migrate(const wal::ConsumerPosition& local) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Item NewItem(const std::string& key, absl::string_view name, Origin origin,
               const wal::LogPosition& position) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  storage::MetadataStore* const metadata_;
  ConsumerTable* const consumers_;
  storage::Clock* const clock_;
  const wal::NodeName self_;
  const std::function<void(bool)> on_pause_;

  storage::Mutex mutex_{storage::MutexRank::kSnapshot};
  std::map<std::string, Item> items_ ABSL_GUARDED_BY(mutex_);
  bool is_failing_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_REPLICATION_SHARED_TABLE_H_
