// Constructs the objects of a store, recovers it and closes it. Private to txn/engine/.
// Thread-safe.
#ifndef REPOTXN_TXN_ENGINE_STORE_IMPL_H_
#define REPOTXN_TXN_ENGINE_STORE_IMPL_H_

#include <functional>
#include <memory>
#include <optional>
#include <set>

#include "absl/status/statusor.h"
#include "services/backup/backup_service.h"
#include "services/cache/cache_service.h"
#include "services/engine/activity_monitor.h"
#include "services/engine/background_worker.h"
#include "services/expunge/expunge_service.h"
#include "services/housekeeping/housekeeping.h"
#include "services/housekeeping/ref_packer.h"
#include "services/housekeeping/stored_pause.h"
#include "services/intake/importer.h"
#include "services/intake/store_imports.h"
#include "services/repair/catalogue_checker.h"
#include "services/repair/inventory_keeper.h"
#include "services/repair/scrub_worker.h"
#include "services/replica/held_log.h"
#include "services/replica/replica_engine.h"
#include "services/replica/replica_role.h"
#include "services/shared/consumer_backlog.h"
#include "services/shared/consumer_claims.h"
#include "services/shared/shared_state.h"
#include "storage/base/check.h"
#include "storage/base/fork_count.h"
#include "storage/os/child_group.h"
#include "txn/apply/entry_applier.h"
#include "txn/apply/payload_manager.h"
#include "txn/calls/transaction_manager.h"
#include "txn/commit/commit_pipeline.h"
#include "txn/commit/outcome_table.h"
#include "txn/history/history_table.h"
#include "txn/ref_history.h"
#include "txn/retention/change_feed.h"
#include "txn/retention/checkpointer.h"
#include "txn/retention/memory_limiter.h"
#include "txn/retention/purger.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"
#include "txn/store.h"

namespace repotxn::txn {

// The objects that free space and keep repositories in order.
struct Maintenance {
  Maintenance(StoreRoot* root, CommittedState* state, NodeRole* role, PayloadManager* payloads,
              EntryApplier* applier, CommitPipeline* pipeline, OutcomeTable* outcomes,
              TransactionManager* transactions, Checkpointer* checkpointer);

  MemoryLimiter limiter;
  Purger purger;
  RefPacker ref_packer;
  Housekeeper housekeeper;
  InventoryKeeper inventories;
  Importer importer;
  StoreImports imports;
  CatalogueChecker checker;
};

class Store::Impl {
 public:
  // `owned` is null or the file system of `environment`.
  static absl::StatusOr<std::unique_ptr<Impl>> Open(
      const Environment& environment, const std::shared_ptr<storage::FileSystem>& owned,
      const StoreOptions& options);
  ~Impl();

  // The calls of Store that involve several objects.
  absl::Status RunBackgroundWork();
  absl::Status Readiness();
  absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> ReadSnapshot(const RepositoryPath& path,
                                                                        HoldStrength strength);
  // Lists the repository and its borrowers as damaged until Git has checked them, and returns them.
  // An inventory cannot show which refs have lost their history with a pack.
  absl::StatusOr<std::set<RepositoryId>> DoubtObjects(const RepositoryId& id);
  absl::StatusOr<FileHold> Hold(const RepositoryPath& path, HoldStrength strength,
                                bool is_in_process = false);
  StoreMetrics Metrics();
  absl::Status Close();
  // kFailedPrecondition in a process that was forked from the one that opened the store.
  absl::Status CheckSameProcess() const;

  StoreRoot& root() { return root_; }
  CommittedState& state() { return *state_; }
  RefHistory& ref_history() { return *ref_history_; }
  OutcomeTable& outcomes() { return *outcomes_; }
  NodeRole& role() { return *role_; }
  EntryApplier& applier() { return *applier_; }
  CommitPipeline& pipeline() { return *pipeline_; }
  ActivityMonitor& activity() { return *activity_; }
  TransactionManager& transactions() { return *transactions_; }
  ChangeFeed& feed() { return *feed_; }
  Checkpointer& checkpointer() { return *checkpointer_; }
  BackupService& backups() { return *backups_; }
  Maintenance& maintenance() { return *maintenance_; }
  StoredPause& stored_pause() { return stored_pause_.value(); }  // Not on a replica.
  ScrubWorker& scrub() { return *scrub_; }
  cache::CacheService& cache() { return *cache_; }
  ExpungeService& expunger() { return *expunger_; }
  // These three are null on a single node.
  ReplicaEngine* replica() { return replica_.get(); }
  SharedState* shared() { return shared_.get(); }
  ConsumerClaims* claims() { return claims_.get(); }
  const RecoveryReport& recovery_report() const { return recovery_report_; }

 private:
  Impl(const Environment& environment, std::shared_ptr<storage::FileSystem> owned,
       const StoreOptions& options);

  // Locks the root and opens the metadata store. Changes no data of an existing store.
  absl::Status OpenState(const Environment& environment);
  // Runs the steps of services/engine/store_open.h, then removes dead payload and CLEAN.
  absl::Status Recover(const Environment& environment, bool shrinks_log);
  // Constructs the objects that need a recovered log.
  void Assemble(std::unique_ptr<wal::Replicator> log, const wal::LogTail& tail,
                wal::Positions positions, std::set<RepositoryId> set_aside);
  absl::Status OpenReplica(const Replication& replication);
  // A download takes long, so it comes before the snapshot at which a reader looks up `path`.
  absl::StatusOr<FileHold> DownloadAhead(const RepositoryPath& path, HoldStrength strength);

  // Starts the threads.
  void Start(const Replication* replication);
  // Stops all work and takes a checkpoint. Returns the position for CLEAN.
  absl::StatusOr<wal::LogPosition> ShutDown();

  std::function<void()> Waker() {
    return [this] { background_.Wake(); };
  }
  ReplicaRole* replica_role() {
    REPOTXN_DCHECK(role_->is_replica());
    return static_cast<ReplicaRole*>(role_.get());
  }

  const uint64_t fork_count_ = storage::ForkCount();
  // Each may point to those before it. Callbacks that reach a later one first check that it exists.
  StoreRoot root_;
  // Set while a closing store holds LOCK. Afterwards the number may belong to another store.
  std::optional<storage::DescriptorBan> lock_ban_;
  BackgroundWorker background_;
  RecoveryReport recovery_report_;
  std::unique_ptr<CommittedState> state_;
  std::unique_ptr<HistoryTable> history_;
  std::unique_ptr<RefHistory> ref_history_;
  std::unique_ptr<OutcomeTable> outcomes_;
  std::unique_ptr<PayloadManager> payloads_;
  std::unique_ptr<NodeRole> role_;
  std::unique_ptr<EntryApplier> applier_;
  std::unique_ptr<CommitPipeline> pipeline_;
  std::unique_ptr<ActivityMonitor> activity_;
  std::unique_ptr<TransactionManager> transactions_;
  std::unique_ptr<ChangeFeed> feed_;
  std::unique_ptr<Checkpointer> checkpointer_;
  std::unique_ptr<BackupService> backups_;
  std::unique_ptr<Maintenance> maintenance_;
  std::optional<StoredPause> stored_pause_;
  std::unique_ptr<ReplicaEngine> replica_;
  std::unique_ptr<SharedState> shared_;
  std::unique_ptr<ConsumerClaims> claims_;
  std::unique_ptr<BacklogSource> backlog_;
  std::unique_ptr<LogHolder> log_holder_;
  std::unique_ptr<cache::CacheService> cache_;
  std::unique_ptr<ScrubWorker> scrub_;
  std::unique_ptr<ExpungeService> expunger_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_ENGINE_STORE_IMPL_H_
