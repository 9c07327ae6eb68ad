#include "txn/retention/checkpointer.h"

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "storage/base/check.h"
#include "storage/base/errno_status.h"
#include "storage/status_macros.h"
#include "txn/apply/set_aside.h"
#include "txn/packs/pack_keeper.h"
#include "txn/retention/log_holds.h"
#include "wal/log/payload_journal.h"

namespace repotxn::txn {
namespace {

// An opening that redid at least so many entries is followed by a checkpoint.
constexpr uint64_t kRedoneMax = 256;
// File checksums that wait in memory for a checkpoint.
constexpr size_t kUnstoredChecksumsMax = 200'000;
// Recovery may keep this much in memory whatever the bound, since each checkpoint syncs the disk.
constexpr int64_t kReplayedBytesIgnored = 1 << 20;
constexpr absl::Duration kCheckpointRetryDelay = absl::Seconds(1);

}  // namespace

Checkpointer::Checkpointer(StoreRoot* root, CommittedState* state, NodeRole* role,
                           EntryApplier* applier, PayloadManager* payloads,
                           CommitPipeline* pipeline, OutcomeTable* outcomes, ChangeFeed* feed,
                           uint64_t entries_redone, std::set<RepositoryId> set_aside)
    : root_(root),
      state_(state),
      role_(role),
      applier_(applier),
      payloads_(payloads),
      pipeline_(pipeline),
      outcomes_(outcomes),
      feed_(feed),
      entries_redone_(entries_redone),
      applied_lsn_(AppliedPosition().lsn.value()),
      checkpointed_at_(root->clock()->Monotonic()),
      set_aside_(std::move(set_aside)),
      history_expiry_(state, applier->history()) {}

absl::Status Checkpointer::Materialize() {
  const wal::Lsn target = state_->committed_lsn();
  const absl::Status packs = root_->keeper()->WriteOutAll();
  REPOTXN_ASSIGN_OR_RETURN(const Behind behind, MaterializeTo(target, Materializer::Try::kAll));
  return behind.empty() ? packs : behind.front()->fault();
}

absl::StatusOr<Checkpointer::Behind> Checkpointer::MaterializeTo(wal::Lsn target,
                                                                 Materializer::Try which) {
  Materializer::Round round = applier_->MaterializeUpTo(target, which);
  // Nothing is retried into success, whoever asked for the batch whose sync failed.
  if (applier_->materializer()->has_failed_sync() && pipeline_->poison().ok()) {
    pipeline_->Poison(absl::UnavailableError("sync of a materialized file failed"));
  }
  REPOTXN_RETURN_IF_ERROR(round.status);
  return std::move(round.behind);
}

bool Checkpointer::CheckpointIsDue() {
  const storage::MutexLock lock(&checkpoint_mutex_);
  const absl::Duration age = root_->clock()->Monotonic() - checkpointed_at_;
  if (!checkpoint_failure_.ok()) return age >= kCheckpointRetryDelay;
  const size_t checksums = applier_->checksums_or_hints()->unstored_count();
  // The journal also grows with payload that is never committed.
  const wal::PayloadJournal* const journal = payloads_->store()->journal();
  const int64_t journaled = journal != nullptr ? journal->bytes() : 0;
  if (journaled >= wal::kJournalBytesHigh) return true;
  if (state_->committed_lsn().value() == applied_lsn_.load() && checksums == 0 && journaled == 0)
    return false;
  // Payload files keep the packs of purged and repacked repositories on the disk.
  if (checksums > kUnstoredChecksumsMax ||
      (root_->space()->is_full() && age >= kCheckpointRetryDelay))
    return true;
  // A store that dies again and again must not redo more each time.
  if (entries_redone_ >= kRedoneMax && checkpoints_.load() == 0) return true;
  // Not what is retained: a consumer may hold that, and no checkpoint would free it.
  const int64_t log_bytes = pipeline_->log()->BytesAbove(wal::Lsn(applied_lsn_.load()));
  const PayloadRetention::Totals payload =
      REPOTXN_PLANT("rest.uncounted_payload") ? covered_payload_ : payloads_->retention()->totals();
  const int64_t replayed_bytes_max =
      std::max(root_->options().overlay_bytes_high, kReplayedBytesIgnored);
  // Payload files are links to packs, and keep their space after an eviction or a merge.
  const int64_t cache_bytes = root_->options().bucket.cache_bytes;
  if (const int64_t linked = payload.all - covered_payload_.all; linked >= kReplayedBytesIgnored) {
    if (cache_bytes > 0 && linked >= cache_bytes / 8) return true;
    if (linked >= root_->file_system()->FreeBytes().value_or(INT64_MAX) / 4) return true;
  }
  if (log_bytes + payload.all - covered_payload_.all >= root_->options().checkpoint_log_bytes ||
      log_bytes + payload.replayed - covered_payload_.replayed >= replayed_bytes_max)
    return true;
  return age >= root_->options().checkpoint_interval;
}

absl::Status Checkpointer::Checkpoint() {
  const storage::MutexLock lock(&checkpoint_mutex_);
  const int64_t completed = checkpoints_.load();
  absl::Status status = TryCheckpoint();
  if (root_->space()->NoteFailure(status, root_->options().segment_bytes)) status = TryCheckpoint();
  // Deferred work and a failed cleanup do not keep other repositories from taking writes.
  const bool is_local = !applier_->deferred()->empty() ||
                        (root_->keeper()->has_failure() && !storage::IsOutOfSpace(status));
  checkpoint_failure_ = !is_local && checkpoints_.load() == completed ? status : absl::OkStatus();
  return status;
}

absl::Status Checkpointer::TryCheckpoint() {
  REPOTXN_RETURN_IF_ERROR(pipeline_->poison());
  checkpointed_at_ = root_->clock()->Monotonic();
  REPOTXN_RETURN_IF_ERROR(ResumeMetadata());
  // The applied position may pass nothing that a directory still lacks. Work is deferred before its
  // entry is published.
  const PayloadRetention::Totals payload = payloads_->retention()->totals();
  const wal::LogPosition position = state_->publisher()->committed_position();
  REPOTXN_RETURN_IF_ERROR(applier_->deferred()->Retry(Materializer::Try::kAll));
  if (!REPOTXN_PLANT("waiting.left_by_checkpoint"))
    REPOTXN_RETURN_IF_ERROR(root_->keeper()->WriteOutAll());
  REPOTXN_ASSIGN_OR_RETURN(const Behind behind,
                           MaterializeTo(position.lsn, Materializer::Try::kAll));
  REPOTXN_RETURN_IF_ERROR(pipeline_->poison());
  // Before the sync: who is not among them is on disk, and durable with it.
  std::set<RepositoryId> set_aside;
  storage::MetadataBatch local_rows = SetAsideRows(behind, position.lsn, &set_aside);
  applier_->materializer()->AddOwedPaths(&local_rows);
  REPOTXN_RETURN_IF_ERROR(applier_->checksums_or_hints()->AddRows(position.lsn, &local_rows));
  REPOTXN_RETURN_IF_ERROR(state_->StoreInventories());
  state_->inventories()->AddApplied(position.lsn, &local_rows);
  role_->AddCheckpointRows(&local_rows);
  REPOTXN_RETURN_IF_ERROR(
      outcomes_->empty_commits()->Flush(*state_->metadata(), 1, root_->clock()->Now()));
  REPOTXN_RETURN_IF_ERROR(outcomes_->expiry()->Expire(position.lsn));
  // The log reaches what is about to be called applied.
  REPOTXN_RETURN_IF_ERROR(FlushLogAndHistory());
  const auto sync_all = [this] {
    // Planted: the position below is durable, what it promises is not.
    if (REPOTXN_PLANT("txn.applied_before_sync")) return absl::OkStatus();
    absl::Status synced = root_->file_system()->SyncAll();
    // A failed sync is final: what was synced is not known, and nothing is retried into success.
    if (!synced.ok()) pipeline_->Poison(absl::UnavailableError("sync of a checkpoint failed"));
    return synced;
  };
  wal::PayloadJournal* const journal = payloads_->store()->journal();
  REPOTXN_RETURN_IF_ERROR(journal != nullptr ? journal->Checkpoint(sync_all) : sync_all());
  // If we die before this is durable, the old applied position holds and the tail is redone.
  const auto mark = feed_->table()->AdvanceApplied(position, local_rows);
  // A failed batch may have been written all the same; the next one has to replace its rows.
  if (!mark.ok()) set_aside_.merge(set_aside);
  REPOTXN_RETURN_IF_ERROR(NoteMetadataResult(mark.status()));
  applier_->checksums_or_hints()->NoteStored(local_rows);
  set_aside_ = std::move(set_aside);
  covered_payload_ = payload;
  applied_lsn_.store(position.lsn.value());
  checkpoints_.fetch_add(1, std::memory_order_relaxed);
  return Trim(position.lsn, mark->lsn);
}

absl::Status Checkpointer::FlushLogAndHistory() {
  applier_->history()->Seal();
  REPOTXN_RETURN_IF_ERROR(pipeline_->FlushLog());
  return NoteMetadataResult(applier_->history()->WriteSealed());
}

absl::Status Checkpointer::MaintainHistory() {
  const storage::MutexLock lock(&checkpoint_mutex_);
  if (applier_->history()->IsWriteDue()) REPOTXN_RETURN_IF_ERROR(FlushLogAndHistory());
  return history_expiry_.ExpireIfDue();
}

storage::MetadataBatch Checkpointer::SetAsideRows(const Behind& behind, wal::Lsn applied,
                                                  std::set<RepositoryId>* now) {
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
    if (changes.empty()) continue;
    now->insert(repository->id());
    for (auto& [key, value] : EncodeSetAside(
             repository->id(), changes, outcomes_->NewTransactionId(), root_->clock()->Now())) {
      rows.Put(key, value);
    }
  }
  return rows;
}

absl::Status Checkpointer::TrimBehindConsumers() {
  const wal::Positions positions = feed_->table()->positions();
  const bool has_laggard = std::any_of(
      positions.consumers.begin(), positions.consumers.end(), [this](const auto& consumer) {
        return !consumer.dropped &&
               feed_->IsConsumerLagging(consumer, feed_->table()->WantsLargeFiles(consumer.name));
      });
  const wal::Lsn mark = wal::LowWaterMark(positions).lsn;
  const wal::Lsn payload_mark = LimitToHolds(role_->PayloadMark(positions.applied.lsn), positions);
  const bool frees =
      pipeline_->log()->HasSegmentsBelow(mark) ||
      payloads_->retention()->HasAny(payload_mark, mark, feed_->table()->FilesMark());
  if (!has_laggard && !frees) return absl::OkStatus();
  const storage::MutexLock lock(&checkpoint_mutex_);
  const wal::Lsn applied(applied_lsn_.load());
  const auto synced = feed_->table()->SyncMark([this](const auto& consumer, bool large_files) {
    return feed_->IsConsumerLagging(consumer, large_files);
  });
  REPOTXN_RETURN_IF_ERROR(NoteMetadataResult(synced.status()));
  if (has_laggard) state_->publisher()->WakeWaiters();  // who was dropped is told
  return Trim(applied, synced->lsn);
}

absl::Status Checkpointer::Trim(wal::Lsn applied, wal::Lsn low_water_mark) {
  REPOTXN_RETURN_IF_ERROR(pipeline_->log()->Applied(low_water_mark));
  const wal::Lsn mark = LimitToHolds(role_->PayloadMark(applied), feed_->table()->positions());
  return payloads_->RemoveUpTo(mark, low_water_mark, feed_->table()->DurableFilesMark());
}

absl::Status Checkpointer::HoldLog(const std::string& name) {
  REPOTXN_DCHECK(IsLogHoldName(name));
  while (true) {
    const wal::LogPosition position = AppliedPosition();
    absl::Status held = feed_->table()->Create(name, position, /*large_files=*/false);
    // Otherwise a checkpoint has just passed the position.
    if (!absl::IsOutOfRange(held) || AppliedPosition() == position) return held;
  }
}

absl::Status Checkpointer::EnsureSpareSegment() {
  if (pipeline_->log()->HasSpareSpace()) return absl::OkStatus();
  // Asked first, so that each round does not fill the disk with a part of a segment.
  absl::Status status = root_->space()->CheckRoomFor(root_->options().segment_bytes);
  if (status.ok()) status = pipeline_->log()->PrepareSpace();
  if (!absl::IsResourceExhausted(status)) return status;
  // A checkpoint turns the older segments into spares.
  const wal::Lsn committed = state_->committed_lsn();
  if (committed.value() > applied_lsn_.load() && pipeline_->log()->HasSegmentsBelow(committed))
    status.Update(Checkpoint());
  return pipeline_->log()->HasSpareSpace() ? absl::OkStatus() : status;
}

absl::Status Checkpointer::NoteMetadataResult(absl::Status status) {
  if (!status.ok() && !state_->metadata()->CanResume())
    pipeline_->Poison(absl::UnavailableError(status.message()));
  return status;
}

absl::Status Checkpointer::ResumeMetadata() {
  if (state_->metadata()->Health().ok()) return absl::OkStatus();
  // Resuming replays RocksDB's log, which is too costly to repeat in each round of a long outage.
  if (state_->metadata()->CanResume()) REPOTXN_RETURN_IF_ERROR(root_->space()->ProbeWrite());
  return NoteMetadataResult(state_->metadata()->Resume());
}

absl::Status Checkpointer::LastFailure() {
  const storage::MutexLock lock(&checkpoint_mutex_);
  return checkpoint_failure_;
}

void Checkpointer::AddTo(StoreMetrics* metrics) const {
  metrics->checkpoints = checkpoints_.load(std::memory_order_relaxed);
  metrics->applied_lsn = applied_lsn_.load();
}

}  // namespace repotxn::txn
