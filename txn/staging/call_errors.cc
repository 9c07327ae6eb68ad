#include "txn/staging/call_errors.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "objects/error_detail.h"
#include "objects/read/alternates.h"
#include "storage/base/check.h"
#include "storage/base/client_message.h"
#include "storage/status_macros.h"
#include "txn/commit/conflict_reporter.h"
#include "txn/commit/lost_objects.h"
#include "txn/staging/long_step.h"
#include "txn/staging/manifest_builder.h"
#include "txn/staging/staged_objects.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// A pack may have been indexed before the transaction began.
wal::Lsn FirstLookAtObjects(const StagedChanges& changes) {
  wal::Lsn first = changes.first_snapshot_lsn;
  for (const auto& [id, repository] : changes.repositories) {
    if (repository.objects != nullptr && !repository.objects->links_from().empty())
      first = std::min(first, repository.objects->links_checked());
  }
  return first;
}

// LinkGraph::Chain(), but it declares no reads, and ends at links that cannot be read.
std::set<RepositoryId> StagedChainOf(CommittedState& committed, const StagedChanges& changes,
                                     const RepositoryId& id) {
  std::set<RepositoryId> chain;
  for (std::vector<RepositoryId> left = {id}; !left.empty();) {
    const RepositoryId next = left.back();
    left.pop_back();
    if (!chain.insert(next).second) continue;
    const StagedRepository* const staged = changes.Find(next);
    const auto pools = staged != nullptr && staged->alternates
                           ? *staged->alternates
                           : committed.AlternatesOf(next, changes.snapshot_lsn);
    if (pools.ok()) left.insert(left.end(), pools->begin(), pools->end());
  }
  return chain;
}

// Git starts in a staging directory and follows this many alternates files beyond the repository's
// directory, whose files are still the committed ones.
constexpr int kLinksThatGitFollows = objects::kAlternatesDepthMax + 1;

// Only a repository that the transaction undeletes can have a longer chain.
bool HasChainBeyondGit(CommittedState& committed, const StagedChanges& changes) {
  std::set<RepositoryId> level;
  for (const auto& [id, repository] : changes.repositories) {
    if (repository.has_operation<wal::SetPath>()) level.insert(id);
  }
  for (int links = 0; links <= kLinksThatGitFollows; ++links) {
    for (const RepositoryId& id : std::exchange(level, {})) {
      const auto pools = committed.AlternatesOf(id, changes.snapshot_lsn);
      if (pools.ok()) level.insert(pools->begin(), pools->end());
    }
  }
  return !level.empty();
}

// Whether the object that `error` is marked to have lost was gone before the transaction began.
// Only a pack that was indexed earlier makes that a race, and each retry would bring the same pack.
bool WasLostBeforeBegin(absl::Status error, const StagedChanges& changes,
                        CommitPipeline& pipeline) {
  const std::optional<LostRace> race = TakeLostRace(&error);
  if (race->rule == locks::ConflictRule::kObjectRemoved)
    return !race->is_winner_unknown && race->winner <= changes.first_snapshot_lsn;
  // The mark of an unlink has no LSN.
  locks::DeclaredReads link;
  link.files.push_back({race->key.id, "objects/info/alternates"});
  return changes.snapshot_lsn == changes.first_snapshot_lsn &&
         pipeline.CheckReadsSince(link, changes.snapshot_lsn).ok();
}

}  // namespace

absl::Status TransactionValidator::DryRunChanges(const StagedChanges& changes) {
  if (ChangesNothing(changes) || REPOTXN_PLANT("check.dry_run")) return absl::OkStatus();
  REPOTXN_RETURN_IF_ERROR(pipeline_->refusal());
  return Validate(changes);
}

absl::Status TransactionValidator::Validate(const StagedChanges& changes) {
  PendingCommit check;
  REPOTXN_RETURN_IF_ERROR(DeriveFootprint(changes, &check));
  return pipeline_->CheckFootprint(check);
}

absl::Status TransactionValidator::DeriveFootprint(const StagedChanges& changes,
                                                   PendingCommit* commit) {
  REPOTXN_ASSIGN_OR_RETURN(const wal::Manifest manifest, BuildManifest(*root_, changes, nullptr));
  commit->snapshot_lsn = changes.snapshot_lsn;
  return pipeline_->SplitFootprint(manifest, changes.reads, commit);
}

absl::Status TransactionValidator::ExtendSnapshot(StagedChanges* changes) {
  // The new snapshot first: what is checked below then covers everything up to it, and more.
  const ScopedSnapshot extended(state_->registry());
  // Staged writes are checked too: the commit only looks at what comes after the new snapshot.
  if (!REPOTXN_PLANT("check.extend")) REPOTXN_RETURN_IF_ERROR(Validate(*changes));
  MoveSnapshot(changes, extended);
  return absl::OkStatus();
}

absl::Status TransactionValidator::Report(absl::Status error, StagedChanges* changes,
                                          bool holds_snapshot, const RepositoryId* subject) {
  // A purge on demand does not wait, so a call may have missed an object or a pool in its
  // directory.
  if (holds_snapshot && (absl::IsFailedPrecondition(error) || absl::IsDataLoss(error))) {
    for (const auto& [id, repository] : changes->repositories) {
      if (repository.live == nullptr) continue;
      if (absl::Status purged = repository.live->CheckNotPurged(); !purged.ok())
        return Record(std::move(purged), changes, holds_snapshot);
    }
  }
  // Git reports the objects at the far end of such a chain as missing.
  if (absl::IsDataLoss(error) && holds_snapshot && HasChainBeyondGit(*state_, *changes)) {
    return absl::FailedPreconditionError(
        "the committed chain of an undeleted repository is too long to read: commit the undelete "
        "first");
  }
  const bool is_lost = holds_snapshot && MarkLostObject(*changes, &error, subject);
  if (absl::IsAborted(error)) return Record(std::move(error), changes, holds_snapshot);
  if (!is_lost) return error;
  // If all that the transaction has seen still holds, it would get the same error after the winner.
  // Otherwise it may never have asked for the object then.
  const bool has_seen_objects = absl::c_any_of(changes->repositories, [](const auto& each) {
    return each.second.has_seen_objects() || each.second.refs.has_new_objects();
  });
  if ((has_seen_objects && !WasLostBeforeBegin(error, *changes, *pipeline_)) ||
      absl::IsAborted(Validate(*changes))) {
    const std::optional<LostRace> race = TakeLostRace(&error);
    const absl::Status aborted = absl::AbortedError(locks::ConflictRuleText(race->rule));
    error = WithLostRace(objects::WithDetail(aborted, "oid", ObjectNamedBy(error)->ToHex()), *race);
  }
  return Record(std::move(error), changes, holds_snapshot);
}

absl::Status TransactionValidator::ReportRefusedCommit(absl::Status error, StagedChanges* changes) {
  if (!MarkLostObject(*changes, &error) && !absl::IsAborted(error)) return error;
  return Record(std::move(error), changes, /*holds_snapshot=*/true);
}

bool TransactionValidator::MarkLostObject(const StagedChanges& changes, absl::Status* error,
                                          const RepositoryId* subject) {
  const std::optional<ObjectId> oid = ObjectNamedBy(*error);
  // An error with text for the host has been here before, on its way out of an inner call.
  if (!oid || changes.has_ended || changes.access == Access::kReadOnly ||
      storage::HasHostText(*error))
    return false;
  LostObjects lost(state_, pipeline_, changes.snapshot_lsn);
  const auto user = [&](const RepositoryId& id) {
    LostObjects::User made{id, LendersOf(*state_, changes, id),
                           StagedChainOf(*state_, changes, id)};
    made.has_staged_unlink = absl::c_any_of(made.lenders, [&](const RepositoryId& lender) {
      const StagedRepository* const staged = changes.Find(lender);
      return staged != nullptr && staged->has_operation<wal::UnlinkAlternate>();
    });
    const StagedRepository* const staged = changes.Find(id);
    if (staged == nullptr) return made;
    for (const StagedObjects* const staging : staged->stagings())
      made.pack_lenders.insert(staging->links_from().begin(), staging->links_from().end());
    return made;
  };
  std::optional<LostRace> race = TakeLostRace(error);
  if (race && race->rule == locks::ConflictRule::kObjectRemoved) {
    // Whoever noticed the loss knew only the last prune, and nothing of unlinks.
    const LostObjects::User loser = user(race->key.id);
    std::optional<LostRace> cause = lost.Find(loser, *oid, FirstLookAtObjects(changes));
    // The object may be back, or be in a pool that this transaction unlinks.
    if (!cause) cause = lost.FindPrune(loser, *oid, FirstLookAtObjects(changes));
    race =
        cause.value_or(LostRace{.rule = race->rule, .key = race->key, .is_winner_unknown = true});
  }
  if (absl::IsFailedPrecondition(*error) || absl::IsNotFound(*error)) {
    const auto is_concerned = [&](const RepositoryId& id) {
      if (subject == nullptr || id == *subject) return true;
      // A new repository has no history of its own, so that of its lenders counts.
      const StagedRepository* const staged = changes.Find(*subject);
      return staged != nullptr && staged->live == nullptr &&
             LendersOf(*state_, changes, *subject).contains(id);
    };
    for (const auto& [id, repository] : changes.repositories) {
      if (!race && repository.live != nullptr && is_concerned(id))
        race = lost.Find(user(id), *oid, FirstLookAtObjects(changes));
    }
    if (race && objects::ErrorDetail(*error, "oid").empty())
      *error = objects::WithDetail(*error, "oid", oid->ToHex());
  }
  if (race) *error = WithLostRace(*error, *race);
  return race.has_value();
}

absl::Status TransactionValidator::Record(absl::Status error, StagedChanges* changes,
                                          bool holds_snapshot) {
  ConflictReporter reporter(state_, pipeline_);
  ConflictReporter::Loser loser{changes->id, changes->record->actor(), changes->first_snapshot_lsn};
  if (holds_snapshot && !changes->has_ended) {
    loser.snapshot = changes->snapshot_lsn;
    if (ObjectNamedBy(error)) loser.first_snapshot = FirstLookAtObjects(*changes);
  }
  std::optional<ConflictLog::Entry> conflict = reporter.Record(loser, &error);
  if (!conflict) return error;
  if (!changes->has_retry || !absl::IsAborted(error))
    return reporter.Explain(error, *std::move(conflict));
  if (changes->memo == nullptr) changes->memo = std::make_shared<RunMemo>();
  changes->memo->unexplained = std::move(conflict);
  return error;
}

void TransactionValidator::MoveSnapshot(StagedChanges* changes, const ScopedSnapshot& snapshot) {
  // A capture is validated from the LSN of its directories, so the history since then has to stay.
  const bool awaits_capture =
      std::any_of(changes->write_snapshots.begin(), changes->write_snapshots.end(),
                  [](const auto& directories) { return !directories->is_settled(); });
  if (!awaits_capture) state_->registry()->Move(changes->life.get(), snapshot);
  changes->snapshot_lsn = snapshot.lsn();
}

absl::Status TransactionValidator::RunWithMovableSnapshot(StagedChanges* changes,
                                                          absl::FunctionRef<void()> step) {
  // What a write snapshot changes is not known before its capture, so it cannot be validated yet.
  if (!absl::c_all_of(changes->write_snapshots,
                      [](const auto& each) { return each->is_settled(); })) {
    step();
    return absl::OkStatus();
  }
  const wal::Lsn before = changes->snapshot_lsn;
  // Derived here, so that the background thread never reads `changes`.
  PendingCommit staged, guarded;
  REPOTXN_RETURN_IF_ERROR(DeriveFootprint(*changes, &staged));
  guarded.snapshot_lsn = before;
  locks::DeclaredReads guards;
  guards.files = changes->long_step_guards;
  REPOTXN_RETURN_IF_ERROR(pipeline_->SplitFootprint(wal::Manifest(), guards, &guarded));
  const auto validate = [&](wal::Lsn since) -> absl::Status {
    staged.snapshot_lsn = guarded.snapshot_lsn = since;
    REPOTXN_RETURN_IF_ERROR(pipeline_->CheckFootprint(staged));
    return pipeline_->CheckFootprint(guarded);
  };
  const auto snapshot =
      std::make_shared<MovableSnapshot>(state_->registry(), changes->life.get(), before, validate,
                                        /*keeps_files=*/changes->job == nullptr);
  changes->life->ExemptCall();
  state_->registry()->AddMovable(snapshot);
  step();
  state_->registry()->RemoveMovable(snapshot);
  absl::Status status = snapshot->Finish(&changes->snapshot_lsn);
  if (changes->snapshot_lsn != before)
    changes->advanced_from = std::min(changes->advanced_from, before);
  return status;
}

}  // namespace repotxn::txn
