// What a store does behind the commits: materialize, pack loose refs, checkpoint, forget; and how it closes.
#include <algorithm>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "refs/ref_operations.h"
#include "storage/check.h"
#include "storage/errno_status.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/set_aside.h"
#include "txn/engine/store_core.h"
#include "txn/format/layout.h"
#include "txn/state/open_checks.h"

namespace repotxn::txn {
namespace {

// An opening that redid at least so many entries is followed by a checkpoint.
constexpr uint64_t kRedoneMax = 256;
// Rounds of background work for which a snapshot that nobody uses is kept, for the next who asks.
constexpr int kIdleRoundsMax = 20;
// File checksums that wait in memory for a checkpoint.
constexpr size_t kUnstoredChecksumsMax = 200'000;
constexpr absl::Duration kCheckpointRetryDelay = absl::Seconds(1);
constexpr absl::Duration kFailureLogInterval = absl::Seconds(10);
// Ids of commits without changes that wait in memory for a checkpoint.
constexpr size_t kEmptyCommitsBufferedMax = 16'384;

// Of a store on several nodes: this one's log gets what the sequencer has. When it takes nothing more, this node's service ends, and
// another one goes on.
absl::Status WriteOwnLog(Replica* replica, Committer* committer) {
  if (replica == nullptr) return absl::OkStatus();
  absl::Status written = replica->log()->WriteWaiting();
  if (!written.ok() && !absl::IsResourceExhausted(written)) {
    committer->Poison(absl::UnavailableError("this node's log takes nothing more"));
  }
  return written;
}

}  // namespace

void StoreCore::StartBackground() {
  if (!options_.background_thread) return;
  background_ = std::thread([this] { BackgroundLoop(); });
  housekeeper_->Start();
}

void StoreCore::StopBackground() {
  {
    const storage::MutexLock lock(&background_mutex_);
    stop_background_ = true;
    background_wake_.Signal();
  }
  if (background_.joinable()) background_.join();
  housekeeper_->Stop();
}

void StoreCore::WakeBackground() {
  const storage::MutexLock lock(&background_mutex_);
  background_is_wanted_ = true;
  background_wake_.Signal();
}

void StoreCore::BackgroundLoop() {
  absl::Duration log_at;
  while (true) {
    {
      const storage::MutexLock lock(&background_mutex_);
      const absl::Duration until =
          environment_.clock->Monotonic() + options_.materialize_interval;
      while (!stop_background_ && !background_is_wanted_) {
        const absl::Duration left = until - environment_.clock->Monotonic();
        if (left <= absl::ZeroDuration() || background_wake_.WaitFor(&background_mutex_, left)) break;
      }
      background_is_wanted_ = false;
      if (stop_background_) return;
    }
    if (absl::Status status = RunBackgroundWork(); !status.ok() && clock()->Monotonic() >= log_at) {
      log_at = clock()->Monotonic() + kFailureLogInterval;
      storage::LogError(absl::StrCat("background work failed: ", status.message()));
    }
  }
}

// A failed step does not stop the later ones, which may free the space or the memory that it lacked.
absl::Status StoreCore::RunBackgroundWork() {
  absl::Status failure, cleanup_failure;
  bool lacks_space = false;
  const auto note = [&](absl::Status* first, const absl::Status& status) {
    lacks_space |= storage::IsOutOfSpace(status);
    space_.NoteFailure(status, options_.segment_bytes);
    first->Update(status);
  };
  committer_->AdvanceDetached(committer_->newest_detached());
  note(&failure, WriteOwnLog(replica_.get(), committer_.get()));
  note(&failure, ResumeMetadata());
  if (copy_source_ != nullptr) copy_source_->EndSilent();
  if (comparison_ != nullptr) comparison_->EndSilent();
  absl::Status deferred;
  note(&deferred, deferred_->Retry(Materializer::Try::kWhatIsWorthIt));
  note(&failure, EnsureSpareSegment());
  const wal::Lsn committed = publisher_->committed_lsn();
  if (committed == idle_since_ && queue_->refusal().ok()) {
    // Nothing came since the last round: make the newest entry provable. A no-op when it is already.
    note(&failure, queue_->WriteEmptyGroup(wal::LogQueue::WhenBusy::kGiveUp));
  }
  idle_since_ = committed;
  note(&failure, MaterializeTo(PackCrowdedRepositories(), Materializer::Try::kWhatIsWorthIt).status());
  note(&cleanup_failure, UnlinkCondemned());
  snapshots_->DropUnused(kIdleRoundsMax);
  EndIdleTransactions();
  TrimToOldestReader();
  EndOldestTransactionsBeyondBounds();
  CloseUnusedRepositories();
  note(&failure, empty_commits_.Flush(*metadata_, kEmptyCommitsBufferedMax, clock()->Now()));
  note(&cleanup_failure, outcome_expiry_->ExpireIfDue(wal::Lsn(materialized_lsn_.load())));
  note(&cleanup_failure, PurgeRemoved());
  if (queue_->poison().ok()) note(&cleanup_failure, TrimBehindConsumers());
  if (deferred.ok() && CheckpointIsDue()) note(&cleanup_failure, Checkpoint());
  {
    const storage::MutexLock lock(&checkpoint_mutex_);
    lacks_space |= storage::IsOutOfSpace(checkpoint_failure_);
    const storage::MutexLock background(&background_mutex_);
    background_failure_ = failure.ok() ? checkpoint_failure_ : failure;
  }
  // A failed sync of the log's directory would otherwise show only at the next commit.
  if (replica_ == nullptr && !is_closed_.load()) {
    if (const absl::Status log = replicator_->ReadBarrier(); !log.ok()) queue_->Poison(log);
  }
  if (!lacks_space) space_.NoteSuccess();
  space_.Update();
  REPOTXN_RETURN_IF_ERROR(failure);
  // Last: what it meets must not hold a checkpoint back.
  cleanup_failure.Update(ReconcileWhenDue());
  return cleanup_failure;
}

absl::Status StoreCore::EnsureSpareSegment() {
  if (replicator_->HasSpareSpace()) return absl::OkStatus();
  // Asked first, so that each round does not fill the disk with a part of a segment.
  absl::Status status = space_.CheckRoomFor(options_.segment_bytes);
  if (status.ok()) status = replicator_->PrepareSpace();
  if (!absl::IsResourceExhausted(status)) return status;
  // A checkpoint turns the older segments into spares.
  const wal::Lsn committed = publisher_->committed_lsn();
  if (committed.value() > applied_lsn_.load() && replicator_->HasSegmentsBelow(committed)) status.Update(Checkpoint());
  return replicator_->HasSpareSpace() ? absl::OkStatus() : status;
}

absl::Status StoreCore::NoteMetadataResult(absl::Status status) {
  if (!status.ok() && !metadata_->CanResume()) committer_->Poison(absl::UnavailableError(status.message()));
  return status;
}

absl::Status StoreCore::ResumeMetadata() {
  if (metadata_->Health().ok()) return absl::OkStatus();
  // Resuming replays RocksDB's log, which is too costly to repeat in each round of a long outage.
  if (metadata_->CanResume()) REPOTXN_RETURN_IF_ERROR(space_.ProbeWrite());
  return NoteMetadataResult(metadata_->Resume());
}

absl::Status StoreCore::Readiness() {
  REPOTXN_RETURN_IF_ERROR(CheckNotClosed());
  REPOTXN_RETURN_IF_ERROR(committer_->poison());
  space_.Update();
  REPOTXN_RETURN_IF_ERROR(space_.CheckNotFull());
  REPOTXN_RETURN_IF_ERROR(space_.ProbeWrite());
  REPOTXN_RETURN_IF_ERROR(metadata_->Health());
  if (OverlayBytes() > options_.overlay_bytes_max) return absl::ResourceExhaustedError("too much waits to be materialized");
  const storage::MutexLock lock(&background_mutex_);
  return background_failure_;
}

absl::Status StoreCore::Materialize() {
  REPOTXN_ASSIGN_OR_RETURN(const Behind behind, MaterializeTo(publisher_->committed_lsn(), Materializer::Try::kAll));
  return behind.empty() ? absl::OkStatus() : behind.front()->fault();
}

absl::StatusOr<StoreCore::Behind> StoreCore::MaterializeTo(wal::Lsn target, Materializer::Try which) {
  Materializer::Round round = materializer_->MaterializeAll(target, environment_.clock->Monotonic(), which);
  // I3: nothing is retried into success, whoever asked for the batch whose sync failed.
  if (materializer_->has_failed_sync() && queue_->poison().ok()) {
    committer_->Poison(absl::UnavailableError("sync of a materialized file failed"));
  }
  REPOTXN_RETURN_IF_ERROR(round.status);
  uint64_t shown = materialized_lsn_.load();
  while (shown < target.value() && !materialized_lsn_.compare_exchange_weak(shown, target.value())) {
  }
  return std::move(round.behind);
}

storage::MetadataBatch StoreCore::SetAsideRows(const Behind& behind, wal::Lsn applied, std::set<RepositoryId>* now) {
  storage::MetadataBatch rows;
  if (REPOTXN_PLANT("txn.pass_without_setting_aside")) return rows;
  // All of them first: one that has fewer rows now must not keep the others.
  for (const RepositoryId& id : set_aside_) {
    const std::string prefix = SetAsidePrefix(id);
    rows.DeleteRange(prefix, storage::PrefixEnd(prefix));
  }
  for (const std::shared_ptr<RepositoryState>& repository : behind) {
    const RepositoryState::Changes changes = repository->DirtyAt(applied);
    // A snapshot has written it meanwhile.
    if (changes.refs.empty() && changes.files.empty()) continue;
    now->insert(repository->id());
    for (auto& [key, value] : EncodeSetAside(repository->id(), changes, NewTransactionId(), environment_.clock->Now())) {
      rows.Put(key, value);
    }
  }
  return rows;
}

wal::Lsn StoreCore::PackCrowdedRepositories() {
  const wal::Lsn judged = publisher_->committed_lsn();
  const int64_t before = ref_packings_.load();
  // Without a log that takes entries, or while closing, files are written as they are.
  if (queue_->refusal().ok() && !committer_->is_draining()) {
    for (const auto& repository : repositories_->Dirty()) {
      // One that cannot be packed must not stand in the way of the others.
      // Aborted: the next round looks again.
      const absl::Status packed = PackLooseRefs(repository.get(), options_.loose_refs_max).status();
      if (!packed.ok() && !absl::IsAborted(packed)) {
        storage::LogWarning(absl::StrCat("refs of repository ", repository->id().ToHex(),
                                         " are not packed: ", packed.message()));
      }
    }
  }
  // Not beyond: refs that were created since would become files just before the next round packs them.
  return ref_packings_.load() == before ? judged : publisher_->committed_lsn();
}

absl::StatusOr<int64_t> StoreCore::PackLooseRefs(RepositoryState* repository, int loose_max) {
  // The snapshot first: whatever is written after it is dropped from the packing by the critical section.
  const wal::Lsn snapshot = registry_->Enter();
  const auto leave = absl::MakeCleanup([&] { registry_->Leave(snapshot); });
  REPOTXN_ASSIGN_OR_RETURN(const std::vector<refs::NamedRef> loose, repository->NewestLooseRefs());
  if (loose.size() <= static_cast<size_t>(loose_max)) return 0;
  REPOTXN_ASSIGN_OR_RETURN(const auto objects, repository->Objects());

  wal::Manifest manifest = NewOwnManifest();
  wal::RefsPacked packing;
  packing.id = repository->id();
  auto commit = std::make_unique<PendingCommit>();
  commit->snapshot_lsn = snapshot;
  PendingCommit::Packing names;
  names.id = repository->id();
  const std::shared_ptr<Partition> pin = partitions_->Pin(repository->partition());
  names.partition = pin.get();
  for (const refs::NamedRef& ref : loose) {
    const auto peeled = objects->Peel(ref.value.oid());
    if (!peeled.ok()) {
      // A damaged ref stays as it is; it must not stop the others.
      storage::LogWarning(absl::StrCat("ref is not packed: ", peeled.status().message()));
      continue;
    }
    const refs::RefValue value =
        refs::RefValue::Object(ref.value.oid(), peeled->tags > 0 ? peeled->oid : ObjectId());
    const wal::LoggedRefValue logged = value.ToLogged();
    packing.refs.push_back(wal::PackedRef{ref.name.text(), logged.bytes, logged.peeled});
    names.names.push_back(ref.name.text());
  }
  if (packing.refs.empty()) return 0;
  const int64_t count = static_cast<int64_t>(packing.refs.size());
  manifest.note.refs_packed.push_back(std::move(packing));
  manifest.operations = refs::DeriveRefOperations({}, manifest.note.refs_packed);
  commit->packings.push_back(std::move(names));

  const CommitResult result = CommitOwn(manifest, std::move(commit));
  if (!result.committed()) return result.status;
  ref_packings_.fetch_add(1, std::memory_order_relaxed);
  return count;
}

bool StoreCore::CheckpointIsDue() {
  const storage::MutexLock lock(&checkpoint_mutex_);
  const absl::Duration age = environment_.clock->Monotonic() - checkpointed_at_;
  if (!checkpoint_failure_.ok()) return age >= kCheckpointRetryDelay;
  const size_t checksums = checksums_ == nullptr ? 0 : checksums_->unstored_count();
  if (publisher_->committed_lsn().value() == applied_lsn_.load() && checksums == 0) return false;
  // Payload files keep the packs of purged and repacked repositories on the disk.
  if (checksums > kUnstoredChecksumsMax || (space_.is_full() && age >= kCheckpointRetryDelay)) return true;
  // A store that dies again and again must not redo more each time.
  if (recovery_report_.entries_redone >= kRedoneMax && checkpoints_.load() == 0) return true;
  // Not what is retained: a consumer may hold that, and no checkpoint would free it.
  if (replicator_->BytesAbove(wal::Lsn(applied_lsn_.load())) >= options_.checkpoint_log_bytes) return true;
  return age >= options_.checkpoint_interval;
}

absl::Status StoreCore::Checkpoint() {
  const storage::MutexLock lock(&checkpoint_mutex_);
  const int64_t completed = checkpoints_.load();
  absl::Status status = TryCheckpoint();
  if (space_.NoteFailure(status, options_.segment_bytes)) status = TryCheckpoint();
  // Deferred work and a failed cleanup do not keep other repositories from taking writes.
  checkpoint_failure_ = deferred_->empty() && checkpoints_.load() == completed ? status : absl::OkStatus();
  return status;
}

absl::Status StoreCore::TryCheckpoint() {
  REPOTXN_RETURN_IF_ERROR(queue_->poison());
  checkpointed_at_ = environment_.clock->Monotonic();
  REPOTXN_RETURN_IF_ERROR(ResumeMetadata());
  // The applied position may pass nothing that a directory still lacks. Work is deferred before its entry is published.
  const wal::LogPosition position = publisher_->committed_position();
  REPOTXN_RETURN_IF_ERROR(deferred_->Retry(Materializer::Try::kAll));
  REPOTXN_ASSIGN_OR_RETURN(const Behind behind, MaterializeTo(position.lsn, Materializer::Try::kAll));
  REPOTXN_RETURN_IF_ERROR(queue_->poison());
  // Before the sync: who is not among them is on disk, and durable with it.
  std::set<RepositoryId> set_aside;
  storage::MetadataBatch local_rows = SetAsideRows(behind, position.lsn, &set_aside);
  if (checksums_ != nullptr) REPOTXN_RETURN_IF_ERROR(checksums_->AddRows(position.lsn, &local_rows));
  REPOTXN_RETURN_IF_ERROR(empty_commits_.Flush(*metadata_, 1, clock()->Now()));
  REPOTXN_RETURN_IF_ERROR(outcome_expiry_->Expire(position.lsn));
  // The log reaches what is about to be called applied.
  REPOTXN_RETURN_IF_ERROR(WriteOwnLog(replica_.get(), committer_.get()));
  // A failed sync is final: what was synced is not known, and nothing is retried into success.
  if (REPOTXN_PLANT("txn.applied_before_sync")) {
    // Planted: the position below is durable, what it promises is not.
  } else if (absl::Status synced = fs_->SyncAll(); !synced.ok()) {
    committer_->Poison(absl::UnavailableError("sync of a checkpoint failed"));
    return synced;
  }
  // If we die before this is durable, the old applied position holds and the tail is redone.
  const auto mark = consumers_->AdvanceApplied(position, local_rows);
  // A failed batch may have been written all the same; the next one has to replace its rows.
  if (!mark.ok()) set_aside_.merge(set_aside);
  REPOTXN_RETURN_IF_ERROR(NoteMetadataResult(mark.status()));
  if (checksums_ != nullptr) checksums_->NoteStored(local_rows);
  set_aside_ = std::move(set_aside);
  applied_lsn_.store(position.lsn.value());
  checkpoints_.fetch_add(1, std::memory_order_relaxed);
  return Trim(position.lsn, mark->lsn);
}

int64_t StoreCore::OverlayBytes() const { return overlay_bytes_.load(std::memory_order_relaxed); }

absl::Status StoreCore::Close() {
  if (is_closed_.exchange(true)) {
    const storage::MutexLock lock(&checkpoint_mutex_);
    return close_status_;
  }
  live_.Close();
  consumers_->Close();
  publisher_->WakeWaiters();
  pack_pressure_.Release();
  StopBackground();
  committer_->Drain();
  snapshots_->DropUnused(0);
  space_.Update();
  const auto close = [this]() -> absl::Status {
    REPOTXN_RETURN_IF_ERROR(Checkpoint());
    REPOTXN_RETURN_IF_ERROR(UnlinkCondemned());
    REPOTXN_RETURN_IF_ERROR(queue_->WriteEmptyGroup(wal::LogQueue::WhenBusy::kWait));
    REPOTXN_RETURN_IF_ERROR(replicator_->Release());
    REPOTXN_RETURN_IF_ERROR(ResumeMetadata());
    REPOTXN_RETURN_IF_ERROR(metadata_->Flush());
    REPOTXN_RETURN_IF_ERROR(metadata_->Close());
    // Last: whoever finds CLEAN finds everything before it.
    const wal::LogPosition position = publisher_->committed_position();
    REPOTXN_RETURN_IF_ERROR(storage::WriteFileSynced(*fs_, layout::CleanMarker(), CleanMarkerContent(position)));
    return fs_->SyncDirectory(storage::StorePath());
  };
  absl::Status status = close();
  // Whoever takes LOCK now finds CLEAN. After a failure files may still be open: LOCK stays until the store goes.
  if (status.ok()) ReleaseLock();
  const storage::MutexLock lock(&checkpoint_mutex_);
  close_status_ = status;
  return status;
}

}  // namespace repotxn::txn
