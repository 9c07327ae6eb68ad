#include "txn/calls/transaction_committer.h"

#include <algorithm>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/os/child_group.h"
#include "storage/status_macros.h"
#include "txn/calls/answer_check.h"
#include "txn/calls/freeing_commit.h"
#include "txn/calls/read_only_check.h"
#include "txn/forks/link_proof.h"
#include "txn/forks/spare_objects.h"
#include "txn/history/history_table.h"
#include "txn/staging/grace_period.h"
#include "txn/staging/manifest_builder.h"
#include "txn/staging/object_looks.h"
#include "txn/staging/transaction_internal.h"
#include "txn/staging/visible_objects.h"
#include "txn/staging/written_packs.h"
#include "txn/state/usability.h"

namespace repotxn::txn {
namespace {

bool ChangesFiles(const StagedChanges& changes) {
  return std::any_of(changes.repositories.begin(), changes.repositories.end(),
                     [](const auto& entry) { return !entry.second.files.empty(); });
}

// In a cluster, a new repository has an inventory only if its entry says so.
void LogNewInventories(const StagedChanges& changes, const CommitPipeline& pipeline,
                       wal::Note* note) {
  for (const auto& [id, repository] : changes.repositories) {
    if (!repository.created) continue;
    if (note->inventories.empty() && !pipeline.MayLogInventories()) return;
    note->inventories.push_back({id, ""});
  }
}

// This also loads the inventories that the entry changes, which its publication needs.
absl::Status CheckNoneIsBlocked(CommittedState& committed, const StagedChanges& changes,
                                const EntryEffects& effects) {
  for (const InventoryChange& change : effects.inventories) {
    const std::shared_ptr<RepositoryState>& live = changes.repositories.at(change.id).live;
    if (live == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(
        CheckUsable(committed, *live, RepositoryUse::kChangeInventory, changes.snapshot_lsn));
  }
  return absl::OkStatus();
}

}  // namespace

CommitResult TransactionCommitter::CommitChanges(StagedChanges* changes) {
  Cleanup cleanup;
  CommitResult result;
  // Returns false if the commit has to be detached.
  const auto run = [&](PendingCommit* pending) {
    if (auto ended = Reserve(changes, pending, &cleanup)) {
      result = *std::move(ended);
      return true;
    }
    if (!pipeline_->committer()->Await(pending, &result)) return false;
    CleanUp(cleanup, result);
    return true;
  };
  // Without a limit the commit never outlives this call, and needs no allocation.
  if (changes->limit.deadline == absl::InfiniteFuture() &&
      !changes->limit.cancellation.stop_possible()) {
    PendingCommit local;
    [[maybe_unused]] const bool is_settled = run(&local);
    REPOTXN_DCHECK(is_settled);
    return result;
  }
  auto commit = std::make_unique<PendingCommit>();
  if (run(commit.get())) return result;
  PrepareToDetach(changes, std::move(cleanup), commit.get());
  pipeline_->committer()->Detach(std::move(commit));
  // Nobody may come by: then the background carries it on.
  wake_background_();
  return result;
}

std::unique_ptr<PendingCommit> TransactionCommitter::StartCommit(StagedChanges* changes,
                                                                 CommitResult* result) {
  auto commit = std::make_unique<PendingCommit>();
  Cleanup cleanup;
  if (auto ended = Reserve(changes, commit.get(), &cleanup)) {
    *result = *std::move(ended);
    return nullptr;
  }
  PrepareToDetach(changes, std::move(cleanup), commit.get());
  return commit;
}

void TransactionCommitter::PrepareToDetach(StagedChanges* changes, Cleanup cleanup,
                                           PendingCommit* commit) {
  changes->is_detached = true;
  // Publication expects the repositories to be open.
  absl::InlinedVector<std::shared_ptr<RepositoryState>, 1> open;
  for (const auto& [id, repository] : changes->repositories) open.push_back(repository.live);
  // An eviction cannot see that the entry needs the packs until it is published.
  std::vector<PackHold> packs;
  if (changes->memo != nullptr) {
    for (const auto& [id, hold] : changes->memo->pack_holds) packs.push_back(hold);
  }
  commit->settle = [this, cleanup = std::move(cleanup), packs = std::move(packs),
                    open = std::move(open)](const CommitResult& result) mutable {
    packs.clear();
    CleanUp(cleanup, result);
    outcomes_->live()->Leave(cleanup.id, result.outcome == CommitOutcome::kUnknown);
    // This function may be destroyed much later.
    cleanup.payload.reset();
    open.clear();
  };
}

void TransactionCommitter::CleanUp(const Cleanup& cleanup, const CommitResult& result) {
  if (result.outcome == CommitOutcome::kNotCommitted) {
    for (const RepositoryId& repository : cleanup.created)
      applier_->materializer()->DiscardSkeleton(repository);
    return;
  }
  if (cleanup.payload == nullptr) return;
  payloads_->KeepPayload(result, cleanup.payload.get(), cleanup.id, cleanup.manifest_bytes,
                         cleanup.file_bytes, /*is_in_place=*/applier_->deferred()->empty());
}

std::optional<CommitResult> TransactionCommitter::Reserve(StagedChanges* changes,
                                                          PendingCommit* commit, Cleanup* cleanup) {
  if (absl::Status open = root_->CheckNotClosed(); !open.ok())
    return NotCommitted(changes->id, std::move(open));
  if (!changes->request_id.empty() && !changes->fences_request) {
    auto recorded = outcomes_->RecordedRequest(changes->request_id, changes->snapshot_lsn);
    if (!recorded.ok()) return NotCommitted(changes->id, recorded.status());
    if (*recorded) return AsRepeat(**std::move(recorded));
  }
  const bool is_empty = ChangesNothing(*changes) && changes->request_id.empty();
  std::optional<CommitResult> ended;
  absl::Status whole = changes->memo != nullptr ? changes->memo->steps.refusal() : absl::OkStatus();
  if (whole.ok()) whole = CheckWriteSnapshotsAreStaged(*changes);
  if (!whole.ok()) {
    ended = NotCommitted(changes->id, std::move(whole));
  } else {
    ended = is_empty ? CommitNothing(*changes) : ReserveEntry(changes, commit, cleanup);
  }
  if (ended && !ended->committed()) {
    ended->status = validator_->ReportRefusedCommit(
        ConfirmRefusal(ended->status, *validator_, *changes, /*holds_snapshot=*/true), changes);
  }
  return ended;
}

CommitResult TransactionCommitter::CommitNothing(const StagedChanges& changes) {
  if (absl::Status current = ConfirmReads(*validator_, changes, /*holds_snapshot=*/true);
      !current.ok())
    return NotCommitted(changes.id, std::move(current));
  if (absl::Status admitted = changes.record->Admit(); !admitted.ok())
    return NotCommitted(changes.id, std::move(admitted));
  outcomes_->empty_commits()->Add(changes.id);
  CommitResult result;
  result.outcome = CommitOutcome::kCommitted;
  result.transaction_id = changes.id;
  result.read_lsn = changes.snapshot_lsn;
  return result;
}

std::optional<CommitResult> TransactionCommitter::ReserveEntry(StagedChanges* changes,
                                                               PendingCommit* commit,
                                                               Cleanup* cleanup) {
  commit->begun_at = root_->clock()->Monotonic();
  commit->actor = changes->record->actor();
  absl::Status status = FinishStaging(changes);
  if (!status.ok()) return NotCommitted(changes->id, std::move(status));
  const auto reserve = [&](bool logs_inventories) -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const EntryLevels levels,
                             MakeEntry(*changes, logs_inventories, commit, cleanup));
    REPOTXN_RETURN_IF_ERROR(CheckEntry(*commit, changes));
    return TakeLsn(levels, changes, commit);
  };
  absl::StatusOr<bool> is_reserved = reserve(/*logs_inventories=*/true);
  if (is_reserved.ok() && !*is_reserved) {
    CleanUp(*cleanup, NotCommitted(changes->id, absl::AbortedError("the entry is made again")));
    cleanup->created.clear();
    commit->parts.clear();
    commit->object_uses.clear();
    commit->effects = {};
    is_reserved = reserve(/*logs_inventories=*/false);
  }
  REPOTXN_DCHECK(is_reserved.value_or(true));
  if (is_reserved.ok()) return std::nullopt;
  CommitResult result = NotCommitted(changes->id, std::move(is_reserved).status());
  CleanUp(*cleanup, result);
  return result;
}

absl::Status TransactionCommitter::FinishStaging(StagedChanges* changes) {
  if (state_->OverlayBytes() > root_->options().overlay_bytes_max) {
    return absl::ResourceExhaustedError(
        "too many committed changes are waiting to be materialized, or kept for old snapshots");
  }
  REPOTXN_RETURN_IF_ERROR(SettleSpares(*state_, *validator_, *stager_, changes));
  REPOTXN_RETURN_IF_ERROR(SealWrittenPacks(*stager_, changes));
  // A full disk takes only the commits that are a way out.
  if (absl::Status room = root_->space()->CheckNotFull();
      !room.ok() && !OnlyFreesSpace(*state_, changes))
    return room;
  REPOTXN_RETURN_IF_ERROR(RenewDroppedTips(*state_, *validator_, *stager_, changes));
  // This comes last, because it judges all that the steps above have added.
  return ProveNothingIsLost(*state_, *validator_, changes);
}

absl::StatusOr<EntryLevels> TransactionCommitter::MakeEntry(const StagedChanges& changes,
                                                            bool logs_inventories,
                                                            PendingCommit* commit,
                                                            Cleanup* cleanup) {
  cleanup->id = changes.id;
  if (ChangesFiles(changes) || payloads_->IsHeld(changes.id))
    cleanup->payload = payloads_->Of(changes.id);
  // The manifest can be large, so it does not live on while the commit waits.
  REPOTXN_ASSIGN_OR_RETURN(wal::Manifest manifest,
                           BuildManifest(*root_, changes, cleanup->payload.get()));
  EntryLevels levels{.required = wal::FormatLevelOf(manifest)};
  if (logs_inventories && pipeline_->is_replicated()) {
    const bool had_none = manifest.note.inventories.empty();
    LogNewInventories(changes, *pipeline_, &manifest.note);
    levels.has_optional_inventories = had_none && !manifest.note.inventories.empty();
  }
  cleanup->file_bytes = LargeFileBytes(manifest);
  const absl::Status prepared = Prepare(changes, manifest, &cleanup->payload, commit);
  // Some skeletons may have been staged even if that has failed.
  for (const wal::CreateRepository& operation : commit->effects.created)
    cleanup->created.push_back(operation.id);
  cleanup->manifest_bytes = commit->prepared.body_payload.size;
  REPOTXN_RETURN_IF_ERROR(prepared);
  return levels;
}

absl::Status TransactionCommitter::CheckEntry(const PendingCommit& commit, StagedChanges* changes) {
  REPOTXN_RETURN_IF_ERROR(CheckNotSetAside(commit.effects));
  REPOTXN_RETURN_IF_ERROR(CheckNoneIsBlocked(*state_, *changes, commit.effects));
  REPOTXN_RETURN_IF_ERROR(CheckNoneIsReadOnly(*state_, *changes));
  return YieldToLines(commit, changes);
}

absl::StatusOr<bool> TransactionCommitter::TakeLsn(const EntryLevels& levels,
                                                   StagedChanges* changes, PendingCommit* commit) {
  pipeline_->AwaitPackMerge(commit->effects, changes->limit);
  ObjectLooks looks(state_, pipeline_, intents_, changes, commit);
  absl::Status reserved;
  // The critical section only tests whether the looks are still current, and cannot repeat them.
  do {
    REPOTXN_RETURN_IF_ERROR(looks.Take());
    REPOTXN_RETURN_IF_ERROR(CheckNotDeferred(*changes, commit->effects));
    REPOTXN_RETURN_IF_ERROR(changes->record->Admit());
    absl::StatusOr<bool> has_levels = pipeline_->RaiseLevelsFor(levels, commit);
    if (!has_levels.value_or(false)) {
      changes->record->Reopen();
      return has_levels;
    }
    reserved = pipeline_->committer()->Reserve(commit);
    if (!reserved.ok()) changes->record->Reopen();
  } while (commit->are_looks_outdated());
  if (!reserved.ok() && commit->lost_on) NoteLoss(*commit, *commit->lost_on, changes);
  REPOTXN_RETURN_IF_ERROR(reserved);
  return true;
}

absl::Status TransactionCommitter::YieldToLines(const PendingCommit& commit,
                                                StagedChanges* changes) {
  const bool has_slow_writers = !slow_writers_->empty();
  if (changes->has_turn && (changes->is_attempt || !has_slow_writers)) return absl::OkStatus();
  Claims lines;
  const auto look = [&](const locks::Footprint& footprint) {
    for (locks::IntentQueue::Claim& claim : intents_->Contended(footprint))
      lines.push_back(std::move(claim));
  };
  for (const PendingCommit::Part& part : commit.parts) {
    look(part.footprint);
    if (has_slow_writers) look(RangeLinesPassedBy(part.footprint));
  }
  if (lines.empty()) return absl::OkStatus();
  if (!changes->has_turn) {
    changes->lines_to_stand_in = std::move(lines);
    changes->was_put_off = true;
    return absl::AbortedError("other transactions are queued for a contended key");
  }
  // Outside Run() there is no body to repeat, so the commit itself waits, but only for slow
  // writers.
  const absl::Duration needed = slow_writers_->TimeNeededIn(lines);
  if (needed == absl::ZeroDuration()) return absl::OkStatus();
  intents_->LineUp(std::move(lines), changes->limit, needed).GiveUp();
  return changes->limit.Check();
}

std::optional<absl::Duration> TransactionCommitter::SlowLengthOf(
    const StagedChanges& changes) const {
  const absl::Duration length = root_->clock()->Monotonic() - changes.life->begun_at();
  // Work on packs can be repeated later, and must not hold up pushes for its whole length.
  if (!IsSlowAttempt(length) || changes.life->has_had_long_step()) return std::nullopt;
  return length;
}

void TransactionCommitter::NoteLoss(const PendingCommit& commit, const locks::LockKey& key,
                                    StagedChanges* changes) const {
  if (!changes->is_attempt) return;
  Claims* const lines = &changes->lines_to_stand_in;
  if (!SlowLengthOf(*changes)) {
    if (auto line = locks::IntentQueue::LineFor(key)) lines->push_back(*std::move(line));
    return;
  }
  AddSlowWritersLine(key, lines);
  // One line was not enough, and there are too few retries to learn the hot keys one by one.
  if (changes->previous_conflict.ok()) return;
  for (const PendingCommit::Part& part : commit.parts) {
    for (const locks::Lock& lock : part.footprint.locks()) AddSlowWritersLine(lock.key, lines);
  }
}

void TransactionCommitter::End(StagedChanges* changes, bool outcome_unknown) {
  if (changes->is_attempt && changes->memo != nullptr && !changes->memo->steps.empty()) {
    const ActiveCall call(outcomes_, changes);
    const auto check = [&](const locks::DeclaredReads& reads, wal::Lsn since) -> absl::Status {
      // The history since the snapshot is gone if the store has ended the attempt.
      REPOTXN_RETURN_IF_ERROR(call.CheckOpen());
      return validator_->CheckReadsSince(reads, since);
    };
    changes->memo->steps.EndAttempt(state_->registry(), changes->snapshot_lsn, check);
  }
  changes->has_ended = true;
  // The caller may have started Git by itself, and the directories are about to go.
  for (const auto& snapshot : changes->write_snapshots) {
    for (const RepositoryId& id : snapshot->repositories()) {
      storage::EndChildrenIn(snapshot->absolute_path(id),
                             absl::FailedPreconditionError("transaction has ended"));
    }
  }
  changes->life->children()->Release();
  changes->write_snapshots.clear();
  if (changes->memo != nullptr && !changes->is_attempt) {
    changes->memo->pack_holds.clear();
    changes->memo->pack_claims.clear();
  }
  if (!state_->registry()->Close(changes->life.get())) return;  // it was ended from outside before
  // The attempts of Run share one id, which Run itself lets go; a detached commit lets go its own.
  if (!changes->is_attempt && !changes->is_detached)
    outcomes_->live()->Leave(changes->id, outcome_unknown);
}

absl::Status TransactionCommitter::Prepare(const StagedChanges& changes,
                                           const wal::Manifest& manifest,
                                           std::shared_ptr<TransactionPayload>* payload,
                                           PendingCommit* commit) {
  commit->snapshot_lsn = changes.snapshot_lsn;
  commit->limit = changes.limit;
  REPOTXN_RETURN_IF_ERROR(pipeline_->PrepareManifest(manifest, changes.reads, payload, commit));
  const auto content = [&](const wal::PutFile& put) {
    return changes.repositories.at(put.id).files.at(put.path).content;
  };
  if (absl::Status made = FillEffectsToPublish(manifest, content, &commit->effects); !made.ok()) {
    commit->effects = {};  // The caller cleans up what they name.
    return made;
  }
  commit->effects.only_merges_packs = std::ranges::all_of(
      commit->effects.removed_packs,
      [&](const wal::RemovePack& pack) { return changes.repositories.at(pack.id).merges_packs; });
  commit->effects.history = applier_->history()->Encode(manifest);
  for (const wal::CreateRepository& created : commit->effects.created) {
    if (created.is_adopted()) continue;
    REPOTXN_RETURN_IF_ERROR(applier_->materializer()->StageSkeleton(created));
  }
  return absl::OkStatus();
}

absl::Status TransactionCommitter::CheckNotSetAside(const EntryEffects& effects) const {
  if (state_->repositories()->set_aside_count() == 0) return absl::OkStatus();
  const auto check = [this](const RepositoryId& id) -> absl::Status {
    const auto state = state_->repositories()->Find(id);
    if (state == nullptr) return absl::OkStatus();
    return CheckUsable(*state_, *state, RepositoryUse::kWriteDirectory, state_->committed_lsn());
  };
  for (const RepositoryEffects& changed : effects.repositories)
    REPOTXN_RETURN_IF_ERROR(check(changed.id));
  for (const wal::AddPack& pack : effects.packs) REPOTXN_RETURN_IF_ERROR(check(pack.id));
  for (const wal::ReplaceDerived& derived : effects.derived)
    REPOTXN_RETURN_IF_ERROR(check(derived.id));
  for (const ChangedAlternates& changed : effects.alternates)
    REPOTXN_RETURN_IF_ERROR(check(changed.id));
  return absl::OkStatus();
}

absl::Status TransactionCommitter::CheckNotDeferred(const StagedChanges& changes,
                                                    const EntryEffects& effects) {
  // These decide from the directories of a whole fork network which objects are needed.
  const bool moves_objects = !effects.removed_packs.empty() || !effects.alternates.empty();
  if (!applier_->deferred()->empty() &&
      (moves_objects || effects.has_directory_work() || !effects.repositories.empty())) {
    for (const auto& [id, repository] : changes.repositories) {
      std::set<RepositoryId> related;
      if (moves_objects) {
        REPOTXN_ASSIGN_OR_RETURN(related, state_->BorrowersOf(id, changes.snapshot_lsn));
      }
      absl::Status failure;
      for (const RepositoryId& pool : state_->ChainOf(id, changes.snapshot_lsn, &failure))
        related.insert(pool);
      REPOTXN_RETURN_IF_ERROR(failure);
      for (const RepositoryId& other : related) {
        if (!applier_->deferred()->Concerns(other)) continue;
        return MarkUnusable(Unusable::kDeferred, absl::UnavailableError(absl::StrCat(
                                                     "the transaction depends on repository ",
                                                     other.ToHex(), ", which is set aside")));
      }
    }
  }
  if (!moves_objects || applier_->deferred()->generation() == changes.deferred_generation)
    return absl::OkStatus();
  return absl::AbortedError("a repository was set aside or restored during the transaction");
}

}  // namespace repotxn::txn
