// Takes a manifest through validation into the log: derives its locks, stages its payload and
// commits it (txn/commit/committer.h). Thread-safe. The arguments of the constructor must outlive
// it.
#ifndef REPOTXN_TXN_COMMIT_COMMIT_PIPELINE_H_
#define REPOTXN_TXN_COMMIT_COMMIT_PIPELINE_H_

#include <atomic>
#include <limits>
#include <memory>
#include <optional>

#include "absl/status/statusor.h"
#include "locks/derivation.h"
#include "txn/apply/entry_applier.h"
#include "txn/apply/payload_manager.h"
#include "txn/commit/async_commits.h"
#include "txn/commit/committer.h"
#include "txn/commit/freshness.h"
#include "txn/commit/pack_pressure.h"
#include "txn/commit/read_barrier.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

CommitResult NotCommitted(const TransactionId& id, absl::Status why);

// The format levels that an entry needs.
struct EntryLevels {
  wal::FormatLevel required = wal::kBaseFormatLevel;
  // It logs inventories that it could do without, and `required` does not count them.
  bool has_optional_inventories = false;
};

class CommitPipeline {
 public:
  // `log` has been acquired and ends at `tail`. `queue` gives the group limits and the space
  // observer.
  CommitPipeline(StoreRoot* root, CommittedState* state, NodeRole* role, PayloadManager* payloads,
                 EntryApplier* applier, std::unique_ptr<wal::Replicator> log,
                 const wal::LogTail& tail, wal::LogQueue::Options queue);

  // Derives the locks of `manifest` and `reads` at the snapshot of `commit`, by partition.
  absl::Status SplitFootprint(const wal::Manifest& manifest, const locks::DeclaredReads& reads,
                              PendingCommit* commit);
  // The same; also encodes the entry and makes its payload durable. A null `*payload` means none;
  // it is created if the manifest needs it.
  absl::Status PrepareManifest(const wal::Manifest& manifest, const locks::DeclaredReads& reads,
                               std::shared_ptr<TransactionPayload>* payload, PendingCommit* commit);
  // The one place where a commit raises the format level, to what it needs and to what the options
  // ask for. The level never falls, so this comes after every refusal, just before the reservation,
  // and raises nothing for a commit that has lost a conflict already. Returns false if the cluster
  // cannot take the optional inventories: the entry must then be made again without them.
  absl::StatusOr<bool> RaiseLevelsFor(const EntryLevels& levels, PendingCommit* commit);
  // Raises the format level of the store, and of its cluster, for work that precedes its entry.
  absl::Status RequireFormatLevel(wal::FormatLevel level);
  // Whether an entry should have optional inventories. It is false while a cluster lacks their
  // level and may not try to take it, so that few commits wait for the other nodes.
  bool MayLogInventories() const;
  // Both return kAborted with the conflict if a locked key was written after the snapshot.
  absl::Status CheckFootprint(const PendingCommit& check);
  absl::Status CheckReadsSince(const locks::DeclaredReads& reads, wal::Lsn since);

  // Entries of the store itself bypass admission. Their file contents must be inline.
  wal::Manifest NewOwnManifest();
  CommitResult CommitOwn(const wal::Manifest& manifest, wal::Lsn snapshot,
                         locks::DeclaredReads reads = {},
                         std::vector<PendingCommit::Packing> packings = {});

  // Waits until the conflicting entry `lsn` is visible. An earlier retry would conflict again.
  void AwaitWinner(wal::Lsn lsn, const storage::WaitLimit& limit);
  // Waits for a merge if the entry adds a pack to a repository that has too many.
  void AwaitPackMerge(const EntryEffects& effects, const storage::WaitLimit& limit);
  // See Store::ReadBarrier().
  absl::StatusOr<wal::Lsn> PassReadBarrier();
  // Waits until this node shows every entry that was committed before the call. Work that writes,
  // but decides outside a transaction, begins with it. Errors: kUnavailable; kCancelled.
  absl::Status CatchUp(const storage::CancellationToken& cancellation = {});
  // Null outside a cluster.
  Freshness* freshness() { return freshness_.get(); }

  // If nothing was committed since the last call, appends an empty group, which lets recovery tell
  // damage to the last entry from a torn write.
  absl::Status SealIfIdle();
  // NodeRole::FlushLog(). Any failure but a full disk poisons the pipeline, so that another node
  // takes over.
  absl::Status FlushLog();

  // Refuses commits until Resume().
  void Suspend(const absl::Status& why) { queue_->Suspend(why); }
  void Resume(const wal::LogTail& tail);
  // Reads a committed entry from the log. Returns nothing if it has been truncated or cannot be
  // read.
  std::optional<wal::DecodedEntry> FindEntry(wal::Lsn lsn);
  // Refuses commits until the store is reopened.
  void Poison(const absl::Status& why) { committer_->Poison(why); }
  absl::Status poison() const { return queue_->poison(); }
  // Not OK while poisoned or suspended.
  absl::Status refusal() const { return queue_->refusal(); }
  bool is_replicated() const { return role_->is_replica(); }
  bool is_follower() const { return role_->is_replica() && !refusal().ok(); }

  wal::Replicator* log() { return replicator_.get(); }
  wal::LogQueue* queue() { return queue_.get(); }
  Committer* committer() { return committer_.get(); }
  AsyncCommits* async() { return async_.get(); }
  PartitionTable* partitions() { return partitions_.get(); }
  PackPressure* pack_pressure() { return &pack_pressure_; }
  void AddTo(StoreMetrics* metrics) const;

 private:
  // Whether TryOptionalLevel() should be called before `commit` is logged.
  bool IsOptionalLevelDue(const PendingCommit& commit) const;
  bool IsLevelPauseOver() const;
  // Raises the store to StoreRoot::optional_level(), and returns whether entries get the compact
  // encoding from now on. No commit fails for that, only one waits, and a failure is followed by a
  // pause.
  bool TryOptionalLevel();
  absl::Status TakeOptionalLevel(wal::FormatLevel level);
  // Encodes `manifest` as TryOptionalLevel() has last allowed.
  std::string EncodeForLog(const wal::Manifest& manifest) const;
  // What Committer::Reserve() would refuse `commit` with, as far as that is known already.
  absl::Status ForeseeRefusal(const PendingCommit& commit);
  // Makes `payload` durable, in a cluster also on other nodes.
  absl::Status StagePayload(const TransactionId& id, TransactionPayload& payload);
  // Replaces the time of a prepared entry, and all of its effects that follow from the time.
  absl::Status SetEntryTime(absl::Time time, PendingCommit* commit);

  StoreRoot* const root_;
  CommittedState* const state_;
  NodeRole* const role_;
  PayloadManager* const payloads_;
  const std::unique_ptr<wal::Replicator> replicator_;
  const std::unique_ptr<PartitionTable> partitions_;
  std::unique_ptr<wal::LogQueue> queue_;
  std::unique_ptr<Freshness> freshness_;
  std::unique_ptr<Committer> committer_;
  PackPressure pack_pressure_;
  ReadBarrier read_barrier_{[this] { return replicator_->ReadBarrier(); }};
  std::atomic<uint64_t> idle_since_{0};
  std::atomic<int64_t> log_syncs_{0};
  storage::TimeHistogram payload_times_;
  std::atomic<bool> is_compact_{false};
  std::atomic<int64_t> optional_level_due_ns_{std::numeric_limits<int64_t>::min()};  // Monotonic.
  // Keeps the row of txn/commit/feature_level.h in step with the format level of a single node.
  storage::Mutex feature_mutex_{storage::MutexRank::kMaterializer};
  std::atomic<wal::FormatLevel> noted_feature_level_{wal::kBaseFormatLevel};
  std::unique_ptr<AsyncCommits> async_;  // last, because its threads use the members above
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_COMMIT_COMMIT_PIPELINE_H_
