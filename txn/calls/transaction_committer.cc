#include "txn/calls/transaction_committer.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "absl/strings/str_cat.h"
#include "storage/base/check.h"
#include "storage/status_macros.h"
#include "txn/calls/answer_check.h"
#include "txn/calls/freeing_commit.h"
#include "txn/calls/read_only_check.h"
#include "txn/forks/link_proof.h"
#include "txn/forks/spare_objects.h"
#include "txn/history/history_table.h"
#include "txn/staging/call_errors.h"
#include "txn/staging/grace_period.h"
#include "txn/staging/manifest_builder.h"
#include "txn/staging/object_looks.h"
#include "txn/staging/written_packs.h"
#include "txn/state/usability.h"

namespace repotxn::txn {
namespace {

bool ChangesFiles(const StagedChanges& changes) {
  return std::any_of(changes.repositories.begin(), changes.repositories.end(),
                     [](const auto& entry) { return !entry.second.files.empty(); });
}

// In a cluster, a new repository has an inventory only if its entry says so.
void LogNewInventories(const ActiveTransaction& txn, wal::Note* note) {
  for (const auto& [id, repository] : txn.changes().repositories) {
    if (!repository.created) continue;
    if (note->inventories.empty() && !txn.pipeline().MayLogInventories()) return;
    note->inventories.push_back({id, ""});
  }
}

// This also loads the inventories that the entry changes, which its publication needs.
absl::Status CheckNoneIsBlocked(const ActiveTransaction& txn, const EntryEffects& effects) {
  for (const InventoryChange& change : effects.inventories) {
    const std::shared_ptr<RepositoryState>& live = txn.changes().repositories.at(change.id).live;
    if (live == nullptr) continue;
    REPOTXN_RETURN_IF_ERROR(
        CheckUsable(txn.committed(), *live, RepositoryUse::kChangeInventory, txn.snapshot_lsn()));
  }
  return absl::OkStatus();
}

CommitResult CommitNothing(const ActiveTransaction& txn) {
  if (absl::Status current = txn.ConfirmReads(/*holds_snapshot=*/true); !current.ok())
    return NotCommitted(txn.id(), std::move(current));
  if (absl::Status admitted = txn.record()->Admit(); !admitted.ok())
    return NotCommitted(txn.id(), std::move(admitted));
  txn.outcomes().empty_commits()->Add(txn.id());
  CommitResult result;
  result.outcome = CommitOutcome::kCommitted;
  result.transaction_id = txn.id();
  result.read_lsn = txn.snapshot_lsn();
  return result;
}

absl::Status Prepare(const ActiveTransaction& txn, const wal::Manifest& manifest,
                     std::shared_ptr<TransactionPayload>* payload, PendingCommit* commit) {
  commit->snapshot_lsn = txn.snapshot_lsn();
  commit->limit = txn.limit();
  REPOTXN_RETURN_IF_ERROR(txn.pipeline().PrepareManifest(manifest, txn.reads(), payload, commit));
  const auto content = [&](const wal::PutFile& put) {
    return txn.changes().repositories.at(put.id).files.at(put.path).content;
  };
  if (absl::Status made = FillEffectsToPublish(manifest, content, &commit->effects); !made.ok()) {
    commit->effects = {};  // The caller cleans up what they name.
    return made;
  }
  commit->effects.only_merges_packs =
      std::ranges::all_of(commit->effects.removed_packs, [&](const wal::RemovePack& pack) {
        return txn.changes().repositories.at(pack.id).merges_packs;
      });
  commit->effects.history = txn.applier().history()->Encode(manifest);
  for (const wal::CreateRepository& created : commit->effects.created) {
    if (created.is_adopted()) continue;
    REPOTXN_RETURN_IF_ERROR(txn.applier().materializer()->StageSkeleton(created));
  }
  return absl::OkStatus();
}

// kUnavailable if the entry changes a repository whose directory cannot be written.
absl::Status CheckNotSetAside(CommittedState& committed, const EntryEffects& effects) {
  if (committed.repositories()->set_aside_count() == 0) return absl::OkStatus();
  const auto check = [&committed](const RepositoryId& id) -> absl::Status {
    const auto state = committed.repositories()->Find(id);
    if (state == nullptr) return absl::OkStatus();
    return CheckUsable(committed, *state, RepositoryUse::kWriteDirectory,
                       committed.committed_lsn());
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

// Refuses a commit that may depend on a directory whose work is, or was, deferred.
absl::Status CheckNotDeferred(const ActiveTransaction& txn, const EntryEffects& effects) {
  // These decide from the directories of a whole fork network which objects are needed.
  const bool moves_objects = !effects.removed_packs.empty() || !effects.alternates.empty();
  if (!txn.applier().deferred()->empty() &&
      (moves_objects || effects.has_directory_work() || !effects.repositories.empty())) {
    for (const auto& [id, repository] : txn.changes().repositories) {
      std::set<RepositoryId> related;
      if (moves_objects) {
        REPOTXN_ASSIGN_OR_RETURN(related, txn.committed().BorrowersOf(id, txn.snapshot_lsn()));
      }
      REPOTXN_ASSIGN_OR_RETURN(const auto chain, txn.ChainAtSnapshot(id));
      related.insert(chain.begin(), chain.end());
      for (const RepositoryId& other : related) {
        if (!txn.applier().deferred()->Concerns(other)) continue;
        return MarkUnusable(Unusable::kDeferred, absl::UnavailableError(absl::StrCat(
                                                     "the transaction depends on repository ",
                                                     other.ToHex(), ", which is set aside")));
      }
    }
  }
  if (!moves_objects || txn.applier().deferred()->generation() == txn.deferred_generation())
    return absl::OkStatus();
  return absl::AbortedError("a repository was set aside or restored during the transaction");
}

}  // namespace

CommitResult TransactionCommitter::CommitChanges(ActiveTransaction& txn) {
  Cleanup cleanup;
  CommitResult result;
  // Returns false if the commit has to be detached.
  const auto run = [&](PendingCommit* pending) {
    if (auto ended = Reserve(txn, pending, &cleanup)) {
      result = *std::move(ended);
      return true;
    }
    if (!txn.pipeline().committer()->Await(pending, &result)) return false;
    CleanUp(cleanup, result);
    return true;
  };
  // Without a limit the commit never outlives this call, and needs no allocation.
  if (txn.limit().deadline == absl::InfiniteFuture() && !txn.limit().cancellation.stop_possible()) {
    PendingCommit local;
    [[maybe_unused]] const bool is_settled = run(&local);
    REPOTXN_DCHECK(is_settled);
    return result;
  }
  auto commit = std::make_unique<PendingCommit>();
  if (run(commit.get())) return result;
  PrepareToDetach(txn, std::move(cleanup), commit.get());
  txn.pipeline().committer()->Detach(std::move(commit));
  // Nobody may come by: then the background carries it on.
  wake_background_();
  return result;
}

std::unique_ptr<PendingCommit> TransactionCommitter::StartCommit(ActiveTransaction& txn,
                                                                 CommitResult* result) {
  auto commit = std::make_unique<PendingCommit>();
  Cleanup cleanup;
  if (auto ended = Reserve(txn, commit.get(), &cleanup)) {
    *result = *std::move(ended);
    return nullptr;
  }
  PrepareToDetach(txn, std::move(cleanup), commit.get());
  return commit;
}

void TransactionCommitter::PrepareToDetach(ActiveTransaction& txn, Cleanup cleanup,
                                           PendingCommit* commit) {
  txn.attempt().is_detached = true;
  // Publication expects the repositories to be open.
  absl::InlinedVector<std::shared_ptr<RepositoryState>, 1> open;
  for (const auto& [id, repository] : txn.changes().repositories) open.push_back(repository.live);
  // An eviction cannot see that the entry needs the packs until it is published.
  std::vector<PackHold> packs;
  for (const auto& [id, hold] : txn.attempt().pack_holds) packs.push_back(hold);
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

std::optional<CommitResult> TransactionCommitter::Reserve(ActiveTransaction& txn,
                                                          PendingCommit* commit, Cleanup* cleanup) {
  if (absl::Status open = root_->CheckNotClosed(); !open.ok())
    return NotCommitted(txn.id(), std::move(open));
  if (!txn.changes().request_id.empty() && !txn.changes().fences_request) {
    auto recorded = outcomes_->RecordedRequest(txn.changes().request_id, txn.snapshot_lsn());
    if (!recorded.ok()) return NotCommitted(txn.id(), recorded.status());
    if (*recorded) return AsRepeat(**std::move(recorded));
  }
  const bool is_empty = ChangesNothing(txn.changes()) && txn.changes().request_id.empty();
  std::optional<CommitResult> ended;
  absl::Status whole = txn.attempt().steps.refusal();
  if (whole.ok()) whole = CheckWriteSnapshotsAreStaged(txn);
  if (!whole.ok()) {
    ended = NotCommitted(txn.id(), std::move(whole));
  } else {
    ended = is_empty ? CommitNothing(txn) : ReserveEntry(txn, commit, cleanup);
  }
  if (ended && !ended->committed()) {
    ended->status =
        ReportRefusedCommit(txn, txn.ConfirmRefusal(ended->status, /*holds_snapshot=*/true));
  }
  return ended;
}

std::optional<CommitResult> TransactionCommitter::ReserveEntry(ActiveTransaction& txn,
                                                               PendingCommit* commit,
                                                               Cleanup* cleanup) {
  commit->begun_at = root_->clock()->Monotonic();
  commit->actor = txn.record()->actor();
  absl::Status status = FinishStaging(txn);
  if (!status.ok()) return NotCommitted(txn.id(), std::move(status));
  const auto reserve = [&](bool logs_inventories) -> absl::StatusOr<bool> {
    REPOTXN_ASSIGN_OR_RETURN(const EntryLevels levels,
                             MakeEntry(txn, logs_inventories, commit, cleanup));
    REPOTXN_RETURN_IF_ERROR(CheckEntry(txn, *commit));
    return TakeLsn(txn, levels, commit);
  };
  absl::StatusOr<bool> is_reserved = reserve(/*logs_inventories=*/true);
  if (is_reserved.ok() && !*is_reserved) {
    CleanUp(*cleanup, NotCommitted(txn.id(), absl::AbortedError("the entry is made again")));
    cleanup->created.clear();
    commit->parts.clear();
    commit->object_uses.clear();
    commit->effects = {};
    is_reserved = reserve(/*logs_inventories=*/false);
  }
  REPOTXN_DCHECK(is_reserved.value_or(true));
  if (is_reserved.ok()) return std::nullopt;
  CommitResult result = NotCommitted(txn.id(), std::move(is_reserved).status());
  CleanUp(*cleanup, result);
  return result;
}

absl::Status TransactionCommitter::FinishStaging(ActiveTransaction& txn) {
  if (txn.committed().OverlayBytes() > root_->options().overlay_bytes_max) {
    return absl::ResourceExhaustedError(
        "too many committed changes are waiting to be materialized, or kept for old snapshots");
  }
  REPOTXN_RETURN_IF_ERROR(SettleSpares(txn));
  REPOTXN_RETURN_IF_ERROR(SealWrittenPacks(txn));
  // A full disk takes only the commits that are a way out.
  if (absl::Status room = root_->space()->CheckNotFull(); !room.ok() && !OnlyFreesSpace(txn))
    return room;
  REPOTXN_RETURN_IF_ERROR(RenewDroppedTips(txn));
  // This comes last, because it judges all that the steps above have added.
  return ProveNothingIsLost(txn);
}

absl::StatusOr<EntryLevels> TransactionCommitter::MakeEntry(const ActiveTransaction& txn,
                                                            bool logs_inventories,
                                                            PendingCommit* commit,
                                                            Cleanup* cleanup) {
  cleanup->id = txn.id();
  if (ChangesFiles(txn.changes()) || payloads_->IsHeld(txn.id()))
    cleanup->payload = payloads_->Of(txn.id());
  // The manifest can be large, so it does not live on while the commit waits.
  REPOTXN_ASSIGN_OR_RETURN(wal::Manifest manifest, BuildManifest(txn, cleanup->payload.get()));
  EntryLevels levels{.required = wal::FormatLevelOf(manifest)};
  if (logs_inventories && txn.pipeline().is_replicated()) {
    const bool had_none = manifest.note.inventories.empty();
    LogNewInventories(txn, &manifest.note);
    levels.has_optional_inventories = had_none && !manifest.note.inventories.empty();
  }
  cleanup->file_bytes = LargeFileBytes(manifest);
  const absl::Status prepared = Prepare(txn, manifest, &cleanup->payload, commit);
  // Some skeletons may have been staged even if that has failed.
  for (const wal::CreateRepository& operation : commit->effects.created)
    cleanup->created.push_back(operation.id);
  cleanup->manifest_bytes = commit->prepared.body_payload.size;
  REPOTXN_RETURN_IF_ERROR(prepared);
  return levels;
}

absl::Status TransactionCommitter::CheckEntry(ActiveTransaction& txn, const PendingCommit& commit) {
  REPOTXN_RETURN_IF_ERROR(CheckNotSetAside(txn.committed(), commit.effects));
  REPOTXN_RETURN_IF_ERROR(CheckNoneIsBlocked(txn, commit.effects));
  REPOTXN_RETURN_IF_ERROR(CheckNoneIsReadOnly(txn));
  return YieldToLines(txn, commit);
}

absl::StatusOr<bool> TransactionCommitter::TakeLsn(ActiveTransaction& txn,
                                                   const EntryLevels& levels,
                                                   PendingCommit* commit) {
  txn.pipeline().AwaitPackMerge(commit->effects, txn.limit());
  ObjectLooks looks(txn, intents_, commit);
  absl::Status reserved;
  // The critical section only tests whether the looks are still current, and cannot repeat them.
  do {
    REPOTXN_RETURN_IF_ERROR(looks.Take());
    REPOTXN_RETURN_IF_ERROR(CheckNotDeferred(txn, commit->effects));
    REPOTXN_RETURN_IF_ERROR(txn.record()->Admit());
    absl::StatusOr<bool> has_levels = txn.pipeline().RaiseLevelsFor(levels, commit);
    if (!has_levels.value_or(false)) {
      txn.record()->Reopen();
      return has_levels;
    }
    reserved = txn.pipeline().committer()->Reserve(commit);
    if (!reserved.ok()) txn.record()->Reopen();
  } while (commit->are_looks_outdated());
  if (!reserved.ok() && commit->lost_on) NoteLoss(txn, *commit, *commit->lost_on);
  REPOTXN_RETURN_IF_ERROR(reserved);
  return true;
}

absl::Status TransactionCommitter::YieldToLines(ActiveTransaction& txn,
                                                const PendingCommit& commit) {
  const bool has_slow_writers = !slow_writers_->empty();
  if (txn.attempt().has_turn && (txn.is_attempt() || !has_slow_writers)) return absl::OkStatus();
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
  if (!txn.attempt().has_turn) {
    std::ranges::move(lines, std::back_inserter(txn.attempt().lines));
    txn.attempt().was_put_off = true;
    return absl::AbortedError("other transactions are queued for a contended key");
  }
  // Outside Run() there is no body to repeat, so the commit itself waits, but only for slow
  // writers.
  const absl::Duration needed = slow_writers_->TimeNeededIn(lines);
  if (needed == absl::ZeroDuration()) return absl::OkStatus();
  intents_->LineUp(std::move(lines), txn.limit(), needed).GiveUp();
  return txn.limit().Check();
}

std::optional<absl::Duration> TransactionCommitter::SlowLengthOf(
    const ActiveTransaction& txn) const {
  const absl::Duration length = root_->clock()->Monotonic() - txn.life().begun_at();
  // Work on packs can be repeated later, and must not hold up pushes for its whole length.
  if (!IsSlowAttempt(length) || txn.life().has_had_long_step()) return std::nullopt;
  return length;
}

void TransactionCommitter::NoteLoss(ActiveTransaction& txn, const PendingCommit& commit,
                                    const locks::LockKey& key) const {
  if (!txn.is_attempt()) return;
  Claims* const lines = &txn.attempt().lines;
  if (!SlowLengthOf(txn)) {
    if (auto line = locks::IntentQueue::LineFor(key)) lines->push_back(*std::move(line));
    return;
  }
  AddSlowWritersLine(key, lines);
  // One line was not enough, and there are too few retries to learn the hot keys one by one.
  if (txn.attempt().previous_conflict.ok()) return;
  for (const PendingCommit::Part& part : commit.parts) {
    for (const locks::Lock& lock : part.footprint.locks()) AddSlowWritersLine(lock.key, lines);
  }
}

}  // namespace repotxn::txn
