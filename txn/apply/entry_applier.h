// Applies durable log entries to the repository directories, for commits, recovery and followers.
// Thread-safe. The arguments of the constructor must outlive it.
#ifndef REPOTXN_TXN_APPLY_ENTRY_APPLIER_H_
#define REPOTXN_TXN_APPLY_ENTRY_APPLIER_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "txn/apply/deferred_work.h"
#include "txn/apply/file_checksums.h"
#include "txn/apply/materializer.h"
#include "txn/apply/payload_manager.h"
#include "txn/apply/snapshot_maker.h"
#include "txn/packs/pack_placer.h"
#include "txn/state/committed_state.h"
#include "txn/state/node_role.h"
#include "txn/state/store_root.h"

namespace repotxn::txn {

class AlternatesWriter;
class HistoryTable;
class ShortLivedPacks;

class EntryApplier {
 public:
  // The directories hold every entry up to `applied`.
  EntryApplier(StoreRoot* root, CommittedState* state, NodeRole* role, PayloadManager* payloads,
               HistoryTable* history, wal::Lsn applied, std::function<void()> wake_background,
               std::function<void(const RepositoryState&)> on_pack_added);
  ~EntryApplier();

  // `note` runs before a followed or recovered entry gives up packs that a repository has lost. Its
  // error fails the entry. Call this before the first entry.
  void set_before_loss(std::function<absl::Status(const RepositoryId&)> note) {
    before_loss_ = std::move(note);
  }

  // Directory work that fails is deferred, and its repositories are set aside.
  //
  // A local commit: does the directory work. The publisher publishes the entry afterwards.
  void ApplyCommitted(const PendingCommit& commit) {
    deferred_->DoOrDefer(commit.effects, commit.id, commit.ticket.lsn());
  }
  // A commit of another node: does the directory work, then publishes. An error changes nothing.
  absl::Status ApplyFollowed(const wal::DecodedEntry& entry);
  // Recovery: publishes, then does the directory work.
  absl::Status ApplyRecovered(const wal::DecodedEntry& entry, RecoveryReport* report,
                              const ShortLivedPacks* left_out = nullptr);
  // After a replay that has found damage: writes those of the packs that it left out of `entry`
  // which have to stay, because their replacement is damaged.
  absl::Status RestoreLeftOut(const wal::DecodedEntry& entry, const ShortLivedPacks& left_out);

  // Writes refs, files and rows up to `target`. They are not durable before a checkpoint.
  Materializer::Round MaterializeUpTo(wal::Lsn target, Materializer::Try which);
  wal::Lsn materialized_lsn() const { return wal::Lsn(materialized_lsn_.load()); }
  // A postponed batch or an unwritten pack holds materialized_lsn() back, but not the rows.
  wal::Lsn rows_lsn() const { return wal::Lsn(rows_lsn_.load()); }
  // Writes the committed refs and packs of a repository and its borrowers. Call it before objects
  // leave that directory, which older refs may still reach. It leaves out those that are set aside,
  // and returns the first error. The caller holds no latch.
  absl::Status MaterializeUsersOf(const RepositoryId& id);
  // Removes the directories of repositories that were purged since the last successful call.
  absl::Status RemovePurgedDirectories();
  // See Store::CheckFiles().
  absl::StatusOr<std::vector<FileDamage>> CompareFiles(const RepositoryId& id, bool accept);
  // The same after materializing up to `at`, a snapshot in use, which a node of a cluster does too.
  absl::StatusOr<std::vector<FileDamage>> CompareFilesOf(RepositoryState* state, wal::Lsn at,
                                                         bool accept);
  // The same two as sentences.
  absl::StatusOr<std::vector<std::string>> CheckFiles(const RepositoryId& id, bool accept);
  absl::StatusOr<std::vector<std::string>> CheckFilesOf(RepositoryState* state, wal::Lsn at,
                                                        bool accept);

  Materializer* materializer() { return materializer_.get(); }
  AlternatesWriter* alternates() { return alternates_.get(); }
  DeferredWork* deferred() { return deferred_.get(); }
  SnapshotMaker* snapshots() { return &snapshots_; }
  HistoryTable* history() { return history_; }
  // Null on a node of a cluster.
  FileChecksums* checksums() { return checksums_->are_hints() ? nullptr : checksums_.get(); }
  // Never null.
  FileChecksums* checksums_or_hints() { return checksums_.get(); }

 private:
  absl::StatusOr<EntryEffects> MakeEffectsOf(const wal::DecodedEntry& entry);
  absl::Status DoDirectoryWork(const EntryEffects& effects, const TransactionId& id, wal::Lsn lsn);
  absl::Status AddPackFiles(const wal::AddPack& pack, const TransactionId& id,
                            absl::Time created_at, wal::Lsn lsn,
                            const EntryEffects* effects = nullptr);
  absl::Status NoteLostPacks(const EntryEffects& effects, wal::Lsn lsn);
  absl::Status DoAlternatesWork(const EntryEffects& effects, wal::Lsn lsn);
  absl::Status DoPurgeWork(const EntryEffects& effects);

  StoreRoot* const root_;
  CommittedState* const state_;
  NodeRole* const role_;
  PayloadManager* const payloads_;
  HistoryTable* const history_;
  const std::function<void()> wake_background_;
  const std::function<void(const RepositoryState&)> on_pack_added_;
  const std::unique_ptr<FileChecksums> checksums_;
  const std::unique_ptr<Materializer> materializer_;
  const std::unique_ptr<AlternatesWriter> alternates_;
  PackPlacer placer_;
  const std::unique_ptr<DeferredWork> deferred_;
  SnapshotMaker snapshots_;
  std::atomic<uint64_t> materialized_lsn_;
  std::atomic<uint64_t> rows_lsn_;
  // True at first, since an earlier process may have left purged directories.
  std::atomic<bool> has_pending_delete_{true};
  std::function<absl::Status(const RepositoryId&)> before_loss_;
};

}  // namespace repotxn::txn

#endif  // REPOTXN_TXN_APPLY_ENTRY_APPLIER_H_
