#include "services/engine/store_impl.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "services/engine/store_open.h"
#include "services/replica/node_directory.h"
#include "storage/base/errno_status.h"
#include "storage/base/thread.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/alternates_file.h"
#include "txn/commit/feature_level.h"
#include "txn/commit/freshness.h"
#include "txn/format/bundle.h"
#include "txn/format/not_found.h"
#include "txn/packs/pack_keeper.h"
#include "txn/retention/pack_deletion.h"
#include "txn/state/file_hold.h"
#include "txn/state/open_checks.h"
#include "txn/state/recent_outcomes.h"
#include "txn/state/usability.h"
#include "wal/format/entry_codec.h"
#include "wal/log/payload_journal.h"

namespace repotxn::txn {
namespace {

// Rounds of background work for which a snapshot that nobody uses is kept, for the next who asks.
constexpr int kIdleRoundsMax = 20;
// Ids of commits without changes that wait in memory for a checkpoint.
constexpr size_t kEmptyCommitsBufferedMax = 16'384;
// On a full disk, the second attempt has the reserve, and each later one more space of the log.
constexpr int kOpeningsMax = 4;

// The work that needs the room goes on, and reports its own failure.
void WarnUnlessFreed(const absl::Status& status) {
  if (!status.ok())
    storage::LogWarning(absl::StrCat("cannot make room on the full disk: ", status.message()));
}

void LogIfCrashed(const RecoveryReport& report) {
  if (!report.follows_crash) return;
  storage::LogWarning(
      absl::StrCat("the store had not been closed cleanly, and has recovered; log entries redone: ",
                   report.entries_redone));
}

}  // namespace

Maintenance::Maintenance(StoreRoot* root, CommittedState* state, NodeRole* role,
                         PayloadManager* payloads, EntryApplier* applier, CommitPipeline* pipeline,
                         OutcomeTable* outcomes, TransactionManager* transactions,
                         Checkpointer* checkpointer)
    : limiter(root, state, pipeline, outcomes),
      purger(root, state, applier, pipeline, checkpointer),
      ref_packer(root, state, pipeline),
      housekeeper(root, state, pipeline, transactions, &ref_packer, applier->history()),
      inventories(root, state, applier, pipeline, &housekeeper),
      importer(root, state, role, payloads, outcomes, transactions, checkpointer, &purger,
               &ref_packer),
      imports(root, state, role, outcomes, transactions),
      checker(root, state, applier, pipeline, checkpointer) {
  housekeeper.set_before_merge([state, applier, pipeline](RepositoryState& repository) {
    const wal::Lsn committed = state->committed_lsn();
    if (state->packs().HasRemovedUpTo(repository.id(), committed) && pipeline->FlushLog().ok())
      DeleteMergedPacks(*state, *applier, repository, committed);
  });
  if (root->writes_as_first_release()) return;
  // The adoption has checked the objects, as far as its caller wanted.
  importer.set_after_adoption([this](const RepositoryId& id) {
    const auto alone = [](const RepositoryId&) { return absl::OkStatus(); };
    absl::Status established = inventories.Establish(id, ScanDepth::kNames, alone, nullptr);
    housekeeper.NoteAdopted(id);
    return established;
  });
}

Store::Impl::Impl(const Environment& environment, std::shared_ptr<storage::FileSystem> owned,
                  const StoreOptions& options)
    : root_(environment, std::move(owned), options),
      background_(environment.clock, options.materialize_interval) {}

Store::Impl::~Impl() {
  if (root_.is_closed()) return;  // by ~Store(), unless the open failed
  if (absl::Status closed = Close(); !closed.ok()) {
    storage::LogError(absl::StrCat("store was not closed cleanly: ", closed.message()));
  }
}

absl::StatusOr<std::unique_ptr<Store::Impl>> Store::Impl::Open(
    const Environment& environment, const std::shared_ptr<storage::FileSystem>& owned,
    const StoreOptions& options) {
  for (int attempt = 1;; ++attempt) {
    storage::StartupThreads threads;
    std::unique_ptr<Impl> store(new Impl(environment, owned, options));
    REPOTXN_RETURN_IF_ERROR(store->OpenState(environment));
    absl::Status recovered = store->Recover(environment, /*shrinks_log=*/attempt > 2);
    if (recovered.ok()) {
      LogIfCrashed(store->recovery_report_);
      store->Start(environment.replication);
      REPOTXN_RETURN_IF_ERROR(threads.status());
      return store;
    }
    if (!storage::IsOutOfSpace(recovered) || options.reserve_bytes == 0 || attempt == kOpeningsMax)
      return recovered;
    store->root_.space()->NoteFailure(recovered);
    WarnUnlessFreed(store->root_.WipeTemporary());
    store->root_.space()->PrepareToFree();
  }
}

absl::Status Store::Impl::OpenState(const Environment& environment) {
  REPOTXN_ASSIGN_OR_RETURN(const bool has_data, root_.Open(environment.replication));
  // A directory that nobody has had open lacks CLEAN too. Recover() looks for that file.
  const bool is_new_copy =
      environment.replication != nullptr && environment.replication->is_new_copy;
  recovery_report_.follows_crash = has_data && !is_new_copy && !environment.has_prepared_log;
  if (environment.replication == nullptr) {
    const absl::Status outside_cluster = CheckNotNodeDirectory(*root_.file_system());
    if (!absl::IsFailedPrecondition(outside_cluster)) REPOTXN_RETURN_IF_ERROR(outside_cluster);
    role_ = std::make_unique<SingleNodeRole>(outside_cluster);
  } else {
    role_ = std::make_unique<ReplicaRole>();
  }
  auto metadata =
      environment.open_metadata ? environment.open_metadata() : OpenMetadata(root_, !has_data);
  REPOTXN_RETURN_IF_ERROR(ExplainMetadataDamage(metadata.status()));
  state_ = std::make_unique<CommittedState>(&root_, *std::move(metadata), Waker(),
                                            [this](const RepositoryId& id) {
                                              if (maintenance_ != nullptr)
                                                maintenance_->housekeeper.Forget(id);
                                            });
  state_->rows()->outcomes()->set_may_write_blocks(
      [this] { return root_.format_level() >= wal::kCompactFormatLevel; });
  history_ = std::make_unique<HistoryTable>(&root_, state_->metadata());
  ref_history_ = std::make_unique<RefHistory>(state_.get(), history_.get(), [this] {
    Freshness* const freshness = pipeline_->freshness();
    return freshness == nullptr ? absl::OkStatus() : freshness->CatchUpForRead({});
  });
  state_->set_entry_observer([this](const EntryEffects& effects, wal::Lsn lsn) {
    history_->Record(effects, lsn);
    if (state_->gate() != nullptr) cache_->NoteEntry(effects, lsn);
    if (maintenance_ != nullptr) maintenance_->housekeeper.NoteEntry(effects);
    // An inventory that accepts an operator's changes replaces files without an entry for them.
    if (applier_ != nullptr &&
        std::ranges::contains(effects.inventories, InventoryChange::Start::kLogged,
                              &InventoryChange::start))
      applier_->snapshots()->Invalidate();
  });
  outcomes_ = std::make_unique<OutcomeTable>(&root_, state_.get());
  // A record must fit into a quarter of a segment, and the sequencer is made for small entries.
  // A quarter of the largest inline manifest is left for the operations.
  const int64_t inline_bytes_max =
      role_->is_replica()
          ? 0
          : std::min(wal::kManifestInlineBytesMax / 4 * 3, root_.options().segment_bytes / 16);
  // Another node may yet commit the same id and send its payload, so a replica leaves what it could
  // not remove to Replica::RemoveDeadPayload().
  payloads_ = std::make_unique<PayloadManager>(
      root_.file_system(), inline_bytes_max,
      [this](const TransactionId& id) {
        if (!root_.is_closed()) pipeline_->log()->DiscardPayload(id);
      },
      role_->is_replica() ? nullptr : root_.leftovers());
  return absl::OkStatus();
}

absl::Status Store::Impl::Recover(const Environment& environment, bool shrinks_log) {
  // This comes first, because the manifest of an entry may be a payload file.
  REPOTXN_RETURN_IF_ERROR(wal::ReplayPayloadJournal(*root_.file_system(), layout::Payload()));
  REPOTXN_ASSIGN_OR_RETURN(LocalLog local,
                           OpenLocalLog(root_, state_->metadata(), role_->is_only_copy()));
  // A directory that is only read outside its cluster keeps the cluster's incarnation. One that has
  // left begins its own, because it does not know which backups the other nodes have written.
  MemoryRows remembered(state_->metadata(), root_.store_id());
  REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaMemory memory, remembered.LoadMemory());
  REPOTXN_ASSIGN_OR_RETURN(const bool has_left,
                           role_->is_only_copy() ? remembered.WasNode() : false);
  if (!has_left) root_.EnterEra(memory.era);
  std::unique_ptr<wal::Replicator> log;
  if (role_->is_replica()) {
    REPOTXN_ASSIGN_OR_RETURN(
        log, replica_role()->Replicate(root_, *environment.replication, state_->metadata(),
                                       payloads_.get(), std::move(local.log)));
  } else {
    log = std::move(local.log);
  }
  const wal::Lsn applied = local.positions.applied.lsn;
  REPOTXN_RETURN_IF_ERROR(outcomes_->expiry()->Load(applied));
  REPOTXN_RETURN_IF_ERROR(history_->Load(applied));
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogTail tail, AcquireLog(*log, local.may_be_dropped));
  if (shrinks_log) REPOTXN_RETURN_IF_ERROR(log->GiveUpSpace());
  REPOTXN_RETURN_IF_ERROR(
      PrepareForWriting(root_, *state_->metadata(), !environment.open_metadata));
  if (has_left) {
    REPOTXN_RETURN_IF_ERROR(root_.BeginIncarnation());
    REPOTXN_RETURN_IF_ERROR(remembered.ForgetBeingNode());
    storage::LogInfo("this directory has left its cluster, and begins a new incarnation");
  }
  root_.keeper()->ClearRoom();
  REPOTXN_RETURN_IF_ERROR(payloads_->store()->Initialize());
  recovery_report_.was_clean = local.was_clean;
  if (local.was_clean) recovery_report_.follows_crash = false;
  recovery_report_.torn_bytes_cut = log->torn_bytes();

  state_->Start(tail);
  if (role_->is_replica()) REPOTXN_RETURN_IF_ERROR(ForgetFeatureLevel(*state_->metadata()));
  if (role_->is_only_copy() && tail.last == wal::Lsn::Zero())
    REPOTXN_RETURN_IF_ERROR(BeginFeatureLevel(*state_->metadata(), root_.format_level()));
  // In a cluster, a higher level is no sign of a bucket. On a single node the level has to decide,
  // because a rebuilt catalogue lacks the attachment.
  if (root_.format_level() > wal::kBucketFormatLevel) {
    const absl::Status attached = state_->metadata()->Get(RowOfBucketKey(kAttachmentKey)).status();
    REPOTXN_ASSIGN_OR_RETURN(const wal::FormatLevel features,
                             ReadFeatureLevel(*state_->metadata(), root_.format_level()));
    if (!absl::IsNotFound(attached) || features == wal::kBucketFormatLevel ||
        (features > wal::kBucketFormatLevel && role_->is_only_copy()))
      root_.evictable()->Enable();
  }
  applier_ = std::make_unique<EntryApplier>(&root_, state_.get(), role_.get(), payloads_.get(),
                                            history_.get(), applied, Waker(),
                                            [this](const RepositoryState& repository) {
                                              if (maintenance_ != nullptr)
                                                maintenance_->housekeeper.NotePackAdded(repository);
                                            });
  // A single node has noted the loss before it logged the entry.
  if (role_->is_replica()) {
    applier_->set_before_loss([this](const RepositoryId& id) { return DoubtObjects(id).status(); });
  }
  REPOTXN_RETURN_IF_ERROR(state_->inventories()->Open(
      applied,
      {.is_replica = role_->is_replica(),
       .begins_at_creation = role_->is_only_copy() && !root_.writes_as_first_release(),
       .keeps_rows = !role_->is_replica() || root_.format_level() >= wal::kInventoryFormatLevel,
       .changed_ref_files =
           std::bind_front(&FileChecksums::ChangedRefFiles, applier_->checksums_or_hints()),
       .before_first_use = std::bind_front(&AlternatesWriter::Repair, applier_->alternates()),
       .summary_of = std::bind_front(&FileChecksums::SummaryOf, applier_->checksums_or_hints()),
       .note_summary =
           std::bind_front(&FileChecksums::NoteSummary, applier_->checksums_or_hints())}));
  REPOTXN_ASSIGN_OR_RETURN(auto set_aside,
                           LoadTail(*state_, *applier_, *log, tail.last, &recovery_report_));
  // In a cluster, another node may have committed what this node's log does not have yet.
  if (role_->is_only_copy()) {
    REPOTXN_RETURN_IF_ERROR(
        payloads_->RemoveDeadPayload(*log, wal::LowWaterMark(local.positions).lsn));
  }

  Assemble(std::move(log), tail, std::move(local.positions), std::move(set_aside));
  REPOTXN_RETURN_IF_ERROR(feed_->table()->LoadOptions());
  if (role_->is_replica()) {
    REPOTXN_RETURN_IF_ERROR(OpenReplica(*environment.replication));
  } else {
    REPOTXN_RETURN_IF_ERROR(
        stored_pause_.emplace(state_->metadata(), &maintenance_->housekeeper).Load());
  }
  REPOTXN_RETURN_IF_ERROR(root_.RemoveCleanMarker());
  if (pipeline_->log()->HasSpareSpace()) return absl::OkStatus();
  // The background work makes the spare segment once there is room.
  absl::Status prepared = root_.space()->CheckRoomFor(root_.options().segment_bytes);
  if (!storage::IsOutOfSpace(prepared)) prepared = pipeline_->log()->PrepareSpace();
  root_.space()->NoteFailure(prepared, root_.options().segment_bytes);
  return storage::IsOutOfSpace(prepared) ? absl::OkStatus() : prepared;
}

void Store::Impl::Assemble(std::unique_ptr<wal::Replicator> log, const wal::LogTail& tail,
                           wal::Positions positions, std::set<RepositoryId> set_aside) {
  wal::LogQueue::Options queue;
  queue.space_observer = Waker();
  if (role_->is_replica()) {
    queue.group_entries_max = wal::kReplicatedGroupEntriesMax;
    queue.group_bytes_max = wal::kReplicatedGroupBytesMax;
  }
  pipeline_ =
      std::make_unique<CommitPipeline>(&root_, state_.get(), role_.get(), payloads_.get(),
                                       applier_.get(), std::move(log), tail, std::move(queue));
  activity_ =
      std::make_unique<ActivityMonitor>(&root_, state_.get(), outcomes_.get(), pipeline_.get(),
                                        [this] { return feed_->table()->positions(); });
  transactions_ =
      std::make_unique<TransactionManager>(&root_, state_.get(), applier_.get(), pipeline_.get(),
                                           outcomes_.get(), payloads_.get(), Waker());
  feed_ = std::make_unique<ChangeFeed>(&root_, state_.get(), payloads_.get(), pipeline_->log(),
                                       std::move(positions));
  checkpointer_ = std::make_unique<Checkpointer>(
      &root_, state_.get(), role_.get(), applier_.get(), payloads_.get(), pipeline_.get(),
      outcomes_.get(), feed_.get(), recovery_report_.entries_redone, std::move(set_aside));
  backups_ = std::make_unique<BackupService>(&root_, state_.get(), role_.get(), applier_.get(),
                                             pipeline_.get(), checkpointer_.get(), feed_->table());
  maintenance_ = std::make_unique<Maintenance>(&root_, state_.get(), role_.get(), payloads_.get(),
                                               applier_.get(), pipeline_.get(), outcomes_.get(),
                                               transactions_.get(), checkpointer_.get());
  // Recovery added packs before there was a housekeeper to tell.
  for (const auto& repository : state_->repositories()->All()) {
    maintenance_->housekeeper.NotePackAdded(*repository);
  }
}

absl::Status Store::Impl::OpenReplica(const Replication& replication) {
  REPOTXN_RETURN_IF_ERROR(MarkNodeDirectory(*root_.file_system(), replication.self));
  REPOTXN_RETURN_IF_ERROR(
      payloads_->KeepCommittedPayload(*state_->rows(), state_->committed_lsn(), *pipeline_->log(),
                                      wal::LowWaterMark(feed_->table()->positions()).lsn));
  replica_ = std::make_unique<ReplicaEngine>(&root_, state_.get(), payloads_.get(), applier_.get(),
                                             pipeline_.get(), outcomes_.get(), checkpointer_.get(),
                                             replica_role(), replication.link);
  shared_ = std::make_unique<SharedState>(
      &root_, state_.get(), feed_.get(), checkpointer_.get(), replica_->log(), replication,
      [this](bool is_paused) { maintenance_->housekeeper.Pause(is_paused); });
  replica_->set_before_cut(
      [this](const wal::LogPosition& last) { return shared_->RewindTo(last); });
  // A new owner may have missed a pause.
  maintenance_->housekeeper.set_before_task([this] { shared_->SyncAfterTakeOver(); });
  if (replication.replaces_disk) REPOTXN_RETURN_IF_ERROR(feed_->table()->PresumeLoss());
  return shared_->Load();
}

void Store::Impl::Start(const Replication* replication) {
  root_.space()->set_last_resort([this](bool lacks_bytes) {
    if (root_.is_closed()) return;
    if (lacks_bytes) WarnUnlessFreed(pipeline_->log()->GiveUpSpace());
    WarnUnlessFreed(checkpointer_->ResumeMetadata());
  });
  root_.space()->Update();
  root_.MarkOpen();
  cache_ = std::make_unique<cache::CacheService>(
      &root_, state_.get(), applier_->materializer(), pipeline_.get(), checkpointer_.get(),
      &maintenance_->ref_packer, replica_.get(), replication, recovery_report_.was_clean);
  cache_->StartIfInUse();
  backups_->Start();
  if (const absl::Status removed = RemoveCopyHolds(feed_->table()); !removed.ok()) {
    storage::LogWarning(
        absl::StrCat("cannot release the log of an interrupted copy: ", removed.message()));
  }
  if (replication != nullptr) {
    shared_->Start();
    claims_ =
        std::make_unique<ConsumerClaims>(shared_.get(), state_.get(), root_.clock(), *replication);
    backlog_ = std::make_unique<BacklogSource>(shared_->table(), replica_->log(),
                                               payloads_->store(), replication->link);
    log_holder_ = std::make_unique<LogHolder>(&root_, feed_->table(), checkpointer_.get(),
                                              replica_->log(), replication->link);
  }
  ScrubWorker::Options scrub;
  scrub.bytes_per_second = root_.options().scrub_bytes_per_second;
  if (root_.options().background_thread) {
    background_.Start([this] { return RunBackgroundWork(); });
    maintenance_->housekeeper.Start();
    scrub.interval = root_.options().scrub_interval;
    scrub.inventory_interval = root_.options().inventory_interval;
    scrub.has_threads = true;
  }
  auto inspector = std::make_unique<RepositoryInspector>(&root_, state_.get(), applier_.get());
  std::unique_ptr<PeerRepair> peers;
  if (replication != nullptr) {
    peers = std::make_unique<PeerRepair>(
        PeerRepair::Parts{&root_, inspector.get(), applier_->snapshots(), replica_.get(),
                          replication->link, &maintenance_->inventories});
  }
  scrub_ = std::make_unique<ScrubWorker>(scrub, root_.file_system(), root_.clock(),
                                         state_->metadata(), std::move(inspector), std::move(peers),
                                         &maintenance_->inventories);
  scrub_->scrubber().SetDerivedWriter([this](const RepositoryId& id) -> absl::Status {
    REPOTXN_ASSIGN_OR_RETURN(const auto results, maintenance_->housekeeper.Run(
                                                     id, {.tasks = {HousekeepingTask::kIndexes}}));
    return results.front().status;
  });
  cache_->SetLossSink(std::bind_front(&Scrubber::NoteLossInBucket, &scrub_->scrubber()));
  expunger_ = std::make_unique<ExpungeService>(
      expunge::StoreParts{.root = &root_,
                          .state = state_.get(),
                          .role = role_.get(),
                          .applier = applier_.get(),
                          .payloads = payloads_.get(),
                          .pipeline = pipeline_.get(),
                          .stager = transactions_->stager(),
                          .consumers = feed_->table(),
                          .checkpointer = checkpointer_.get(),
                          .housekeeper = &maintenance_->housekeeper,
                          .backups = backups_.get(),
                          .cache = cache_.get(),
                          .replica = replica_.get(),
                          .shared = shared_.get(),
                          .link = replication != nullptr ? replication->link : nullptr});
}

// A failed step does not stop the later ones, which may free the space or the memory that it
// lacked.
absl::Status Store::Impl::RunBackgroundWork() {
  absl::Status failure, cleanup_failure;
  bool lacks_space = false;
  const auto note = [&](absl::Status* first, const absl::Status& status) {
    lacks_space |= storage::IsOutOfSpace(status);
    root_.space()->NoteFailure(status, root_.options().segment_bytes);
    first->Update(status);
  };
  pipeline_->committer()->AdvanceDetached(pipeline_->committer()->newest_detached());
  note(&failure, pipeline_->FlushLog());
  note(&failure, checkpointer_->ResumeMetadata());
  if (replica_ != nullptr) {
    // A node that can acknowledge no small payload has to be opened again.
    if (const absl::Status journal = payloads_->store()->journal()->poison();
        !journal.ok() && pipeline_->poison().ok())
      pipeline_->Poison(absl::UnavailableError(journal.message()));
    replica_->EndSilentSessions();
    note(&cleanup_failure, log_holder_->EndStaleHolds());
    note(&cleanup_failure, replica_role()->SaveMemory());
  }
  if (shared_ != nullptr && !root_.options().background_thread) shared_->TrySync();
  absl::Status deferred;
  note(&deferred, applier_->deferred()->Retry(Materializer::Try::kWhatIsWorthIt));
  note(&deferred, root_.keeper()->WriteOutWhatIsDue(root_.clock()->Monotonic()));
  note(&failure, checkpointer_->EnsureSpareSegment());
  note(&failure, pipeline_->SealIfIdle());
  note(&failure, checkpointer_
                     ->MaterializeTo(maintenance_->ref_packer.PackCrowdedRepositories(
                                         applier_->snapshots()->TakeCostly()),
                                     Materializer::Try::kWhatIsWorthIt)
                     .status());
  note(&cleanup_failure, DeleteRemovedPacks(*state_, *applier_));
  applier_->snapshots()->DropUnused(kIdleRoundsMax);
  root_.leftovers()->RemoveSome(*root_.file_system());
  maintenance_->limiter.RunRound();
  activity_->RunRound();
  cache_->StartIfInUse();
  note(&failure, outcomes_->empty_commits()->Flush(*state_->metadata(), kEmptyCommitsBufferedMax,
                                                   root_.clock()->Now()));
  note(&cleanup_failure, outcomes_->expiry()->ExpireIfDue(applier_->rows_lsn()));
  note(&cleanup_failure, maintenance_->purger.PurgeRemoved());
  note(&cleanup_failure, backups_->RunBackgroundWork());
  if (pipeline_->poison().ok()) note(&cleanup_failure, checkpointer_->MaintainHistory());
  if (pipeline_->poison().ok()) note(&cleanup_failure, checkpointer_->TrimBehindConsumers());
  if (deferred.ok() && checkpointer_->CheckpointIsDue())
    note(&cleanup_failure, checkpointer_->Checkpoint());
  const absl::Status checkpoint_failure = checkpointer_->LastFailure();
  lacks_space |= storage::IsOutOfSpace(checkpoint_failure);
  background_.set_failure(failure.ok() ? checkpoint_failure : failure);
  // A failed sync of the log's directory would otherwise show only at the next commit.
  if (replica_ == nullptr && !root_.is_closed()) {
    if (const absl::Status log = pipeline_->log()->ReadBarrier(); !log.ok())
      pipeline_->queue()->Poison(log);
  }
  if (!lacks_space) root_.space()->NoteSuccess();
  root_.space()->Update();
  REPOTXN_RETURN_IF_ERROR(failure);
  // Last: what it meets must not hold a checkpoint back.
  cleanup_failure.Update(maintenance_->checker.ReconcileWhenDue());
  return cleanup_failure;
}

absl::Status Store::Impl::Readiness() {
  REPOTXN_RETURN_IF_ERROR(root_.CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(pipeline_->poison());
  root_.space()->Update();
  REPOTXN_RETURN_IF_ERROR(root_.space()->CheckNotFull());
  REPOTXN_RETURN_IF_ERROR(root_.space()->ProbeWrite());
  REPOTXN_RETURN_IF_ERROR(state_->metadata()->Health());
  if (state_->OverlayBytes() > root_.options().overlay_bytes_max)
    return absl::ResourceExhaustedError(
        "too many committed changes are waiting to be materialized, or kept for old snapshots");
  return background_.failure();
}

absl::StatusOr<FileHold> Store::Impl::DownloadAhead(const RepositoryPath& path,
                                                    HoldStrength strength) {
  if (strength != HoldStrength::kOnDisk || state_->gate() == nullptr) return FileHold();
  REPOTXN_ASSIGN_OR_RETURN(const RepositoryId id, state_->IdOf(path));
  return state_->Hold({id}, {.since = kCurrentFiles, .is_in_process = true});
}

absl::StatusOr<std::shared_ptr<const SnapshotDirectory>> Store::Impl::ReadSnapshot(
    const RepositoryPath& path, HoldStrength strength) {
  REPOTXN_ASSIGN_OR_RETURN(const FileHold downloaded, DownloadAhead(path, strength));
  const ScopedSnapshot newest(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->LookUpPath(path.text(), newest.lsn()));
  if (!row || !row->repository) return RepositoryNotFound(path);
  REPOTXN_ASSIGN_OR_RETURN(const auto live, state_->StateOf(*row->repository, newest.lsn()));
  REPOTXN_RETURN_IF_ERROR(CheckUsable(*state_, *live, RepositoryUse::kBorrowObjects, newest.lsn()));
  maintenance_->housekeeper.NoteRead(live.get());
  auto snapshot = applier_->snapshots()->Share(live.get());
  if (storage::IsOutOfSpace(snapshot.status())) {
    // Another reader may just have released the reserve, so retry in any case.
    root_.space()->NoteFailure(snapshot.status());
    snapshot = applier_->snapshots()->Share(live.get());
  }
  REPOTXN_RETURN_IF_ERROR(snapshot.status());
  // A program may run Git there without a hold on the disk, as long as it has no bucket.
  REPOTXN_RETURN_IF_ERROR(root_.keeper()->WriteOutWithPools(live->id()));
  // The refs of an older directory are still current, so the current packs have their objects.
  const wal::Lsn since = std::max(newest.lsn(), (*snapshot)->lsn());
  REPOTXN_ASSIGN_OR_RETURN(FileHold hold,
                           state_->Hold({live->id()}, {.strength = strength, .since = since}));
  const auto both = std::make_shared<std::pair<FileHold, std::shared_ptr<const SnapshotDirectory>>>(
      std::move(hold), *std::move(snapshot));
  return std::shared_ptr<const SnapshotDirectory>(both, both->second.get());
}

absl::StatusOr<FileHold> Store::Impl::Hold(const RepositoryPath& path, HoldStrength strength,
                                           bool is_in_process) {
  REPOTXN_ASSIGN_OR_RETURN(const FileHold downloaded, DownloadAhead(path, strength));
  const ScopedSnapshot newest(state_->registry());
  REPOTXN_ASSIGN_OR_RETURN(const auto row, state_->LookUpPath(path.text(), newest.lsn()));
  if (!row || !row->repository) return RepositoryNotFound(path);
  return state_->Hold(
      {*row->repository},
      {.strength = strength, .since = newest.lsn(), .is_in_process = is_in_process});
}

absl::StatusOr<std::set<RepositoryId>> Store::Impl::DoubtObjects(const RepositoryId& id) {
  REPOTXN_ASSIGN_OR_RETURN(std::set<RepositoryId> ids,
                           state_->BorrowersOf(id, ScopedSnapshot(state_->registry()).lsn()));
  ids.insert(id);
  if (scrub_ == nullptr) {
    // During recovery. The scrubber begins with the repositories that are recorded as damaged.
    REPOTXN_RETURN_IF_ERROR(
        Scrubber(root_.file_system(), root_.clock(), state_->metadata(), nullptr).Doubt(ids));
    return ids;
  }
  REPOTXN_RETURN_IF_ERROR(scrub_->scrubber().Doubt(ids));
  for (const RepositoryId& each : ids) scrub_->Suspect(each);
  return ids;
}

StoreMetrics Store::Impl::Metrics() {
  StoreMetrics metrics;
  pipeline_->AddTo(&metrics);
  transactions_->AddTo(&metrics);
  checkpointer_->AddTo(&metrics);
  maintenance_->limiter.AddTo(&metrics);
  maintenance_->ref_packer.AddTo(&metrics);
  maintenance_->housekeeper.AddTo(&metrics);
  maintenance_->checker.AddTo(&metrics);
  metrics.materialized_batches = applier_->materializer()->batches();
  metrics.packs_condemned = state_->packs().removed_count();
  metrics.condemned_bytes = state_->packs().RemovedBytes();
  metrics.snapshots_made = applier_->snapshots()->made();
  metrics.snapshots_shared = applier_->snapshots()->shared();
  metrics.snapshots_live = applier_->snapshots()->live();
  metrics.waiting_packs = root_.keeper()->count();
  metrics.waiting_bytes = root_.keeper()->bytes();
  metrics.overlay_bytes = state_->OverlayBytes();
  metrics.repositories = state_->repositories()->open_count();
  metrics.repositories_set_aside = state_->repositories()->set_aside_count();
  for (const auto& [id, failure] : root_.keeper()->Failures()) {
    const auto open = state_->FindState(id);
    if (open == nullptr || open->fault().ok()) ++metrics.repositories_set_aside;
  }
  metrics.committed_lsn = state_->committed_lsn().value();
  metrics.materialized_lsn = applier_->materialized_lsn().value();
  metrics.oldest_snapshot_lsn = state_->registry()->OldestInUse().value();
  metrics.follows_crash = recovery_report_.follows_crash;
  metrics.entries_redone = recovery_report_.entries_redone;
  metrics.disk_is_full = root_.space()->is_full();
  metrics.background_is_failing = !background_.failure().ok() || !applier_->deferred()->empty() ||
                                  root_.keeper()->has_failure();
  return metrics;
}

absl::StatusOr<wal::LogPosition> Store::Impl::ShutDown() {
  // Packs that a failed checkpoint leaves are in the log, and the directory is the next process's.
  const absl::Cleanup drop_unwritten = [this] { root_.keeper()->DropAll(); };
  outcomes_->live()->Close();
  // A Git child would keep LOCK from the next process, and work in a store that is no longer ours.
  lock_ban_.emplace(root_.lock_descriptor(), absl::UnavailableError("store is closing"));
  backups_->Stop();
  feed_->table()->Close();
  state_->publisher()->WakeWaiters();
  pipeline_->pack_pressure()->Release();
  background_.Stop();
  maintenance_->housekeeper.Stop();
  pipeline_->committer()->Drain();
  backups_->ArchiveLastEntries();
  applier_->snapshots()->DropUnused(0);
  while (root_.leftovers()->RemoveSome(*root_.file_system())) {
  }
  root_.space()->Update();
  REPOTXN_RETURN_IF_ERROR(checkpointer_->Checkpoint());
  root_.keeper()->ClearRoom();
  REPOTXN_RETURN_IF_ERROR(DeleteRemovedPacks(*state_, *applier_));
  REPOTXN_RETURN_IF_ERROR(pipeline_->queue()->WriteEmptyGroup(wal::LogQueue::WhenBusy::kWait));
  REPOTXN_RETURN_IF_ERROR(pipeline_->log()->Release());
  REPOTXN_RETURN_IF_ERROR(checkpointer_->ResumeMetadata());
  if (role_->is_replica()) REPOTXN_RETURN_IF_ERROR(replica_role()->SaveMemory());
  REPOTXN_RETURN_IF_ERROR(state_->metadata()->Flush());
  REPOTXN_RETURN_IF_ERROR(state_->metadata()->Close());
  return state_->publisher()->committed_position();
}

absl::Status Store::Impl::CheckSameProcess() const {
  if (storage::ForkCount() == fork_count_) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "the store belongs to the process that opened it: open it after fork(), not before");
}

absl::Status Store::Impl::Close() {
  // All others may be waiting for the bucket.
  if (cache_ != nullptr) cache_->Stop();
  // The scrubber may be waiting for a task that it has asked for.
  if (maintenance_ != nullptr) maintenance_->housekeeper.Stop();
  if (expunger_ != nullptr) expunger_->Stop();
  if (scrub_ != nullptr) scrub_->Stop();
  if (shared_ != nullptr) shared_->Stop();
  bool has_shut_down = false;
  absl::Status closed = root_.Close([&] {
    has_shut_down = true;
    return ShutDown();
  });
  if (has_shut_down && closed.ok()) lock_ban_.reset();
  // Outside of the shutdown, so that a callback may call Close() too.
  if (pipeline_ != nullptr) pipeline_->async()->Drain();
  return closed;
}

}  // namespace repotxn::txn
