#include "txn/staging/call_errors.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "objects/error_detail.h"
#include "objects/read/alternates.h"
#include "storage/base/client_message.h"
#include "txn/commit/conflict_reporter.h"
#include "txn/commit/lost_objects.h"
#include "txn/staging/link_graph.h"
#include "txn/staging/visible_objects.h"

namespace repotxn::txn {
namespace {

// A pack may have been indexed before the transaction began.
wal::Lsn FirstLookAtObjects(const ActiveTransaction& txn) {
  wal::Lsn first = txn.first_snapshot_lsn();
  for (const auto& [id, repository] : txn.changes().repositories) {
    if (repository.objects != nullptr && !repository.objects->links_from().empty())
      first = std::min(first, repository.objects->links_checked());
  }
  return first;
}

// LinkGraph::Chain(), but it declares no reads, and ends at links that cannot be read.
std::set<RepositoryId> StagedChainOf(const ActiveTransaction& txn, const RepositoryId& id) {
  const auto chain = locks::WalkChain(id, [&](const RepositoryId& each) {
    return PeekPools(txn, each).value_or(std::vector<RepositoryId>());
  });
  return {chain->begin(), chain->end()};
}

// Git starts in a staging directory and follows this many alternates files beyond the repository's
// directory, whose files are still the committed ones.
constexpr int kLinksThatGitFollows = objects::kAlternatesDepthMax + 1;

// Only a repository that the transaction undeletes can have a longer chain.
bool HasChainBeyondGit(const ActiveTransaction& txn) {
  std::set<RepositoryId> level;
  for (const auto& [id, repository] : txn.changes().repositories) {
    if (repository.has_operation<wal::SetPath>()) level.insert(id);
  }
  for (int links = 0; links <= kLinksThatGitFollows; ++links) {
    for (const RepositoryId& id : std::exchange(level, {})) {
      const auto pools = txn.committed().AlternatesOf(id, txn.snapshot_lsn());
      if (pools.ok()) level.insert(pools->begin(), pools->end());
    }
  }
  return !level.empty();
}

// Whether the object that `error` is marked to have lost was gone before the transaction began.
// Only a pack that was indexed earlier makes that a race, and each retry would bring the same pack.
bool WasLostBeforeBegin(const ActiveTransaction& txn, absl::Status error) {
  const std::optional<LostRace> race = TakeLostRace(&error);
  if (race->rule == locks::ConflictRule::kObjectRemoved)
    return !race->is_winner_unknown && race->winner <= txn.first_snapshot_lsn();
  // The mark of an unlink has no LSN.
  locks::DeclaredReads link;
  link.files.push_back({race->key.id, "objects/info/alternates"});
  return txn.snapshot_lsn() == txn.first_snapshot_lsn() &&
         txn.pipeline().CheckReadsSince(link, txn.snapshot_lsn()).ok();
}

// Marks `error` with the commit that has taken away the object that it names, if there is one.
bool MarkLostObject(const ActiveTransaction& txn, absl::Status* error,
                    const RepositoryId* subject = nullptr) {
  const std::optional<ObjectId> oid = ObjectNamedBy(*error);
  // An error with text for the host has been here before, on its way out of an inner call.
  if (!oid || txn.has_ended() || txn.is_read_only() || storage::HasHostText(*error)) return false;
  LostObjects lost(&txn.committed(), &txn.pipeline(), txn.snapshot_lsn());
  const auto user = [&](const RepositoryId& id) {
    LostObjects::User made{id, LendersOf(txn, id), StagedChainOf(txn, id)};
    made.has_staged_unlink = absl::c_any_of(made.lenders, [&](const RepositoryId& lender) {
      const StagedRepository* const staged = txn.Find(lender);
      return staged != nullptr && staged->has_operation<wal::UnlinkAlternate>();
    });
    const StagedRepository* const staged = txn.Find(id);
    if (staged == nullptr) return made;
    for (const StagedObjects* const staging : staged->stagings())
      made.pack_lenders.insert(staging->links_from().begin(), staging->links_from().end());
    return made;
  };
  std::optional<LostRace> race = TakeLostRace(error);
  if (race && race->rule == locks::ConflictRule::kObjectRemoved) {
    // Whoever noticed the loss knew only the last prune, and nothing of unlinks.
    const LostObjects::User loser = user(race->key.id);
    std::optional<LostRace> cause = lost.Find(loser, *oid, FirstLookAtObjects(txn));
    // The object may be back, or be in a pool that this transaction unlinks.
    if (!cause) cause = lost.FindPrune(loser, *oid, FirstLookAtObjects(txn));
    race =
        cause.value_or(LostRace{.rule = race->rule, .key = race->key, .is_winner_unknown = true});
  }
  if (absl::IsFailedPrecondition(*error) || absl::IsNotFound(*error)) {
    const auto is_concerned = [&](const RepositoryId& id) {
      if (subject == nullptr || id == *subject) return true;
      // A new repository has no history of its own, so that of its lenders counts.
      const StagedRepository* const staged = txn.Find(*subject);
      return staged != nullptr && staged->live == nullptr && LendersOf(txn, *subject).contains(id);
    };
    for (const auto& [id, repository] : txn.changes().repositories) {
      if (!race && repository.live != nullptr && is_concerned(id))
        race = lost.Find(user(id), *oid, FirstLookAtObjects(txn));
    }
    if (race && objects::ErrorDetail(*error, "oid").empty())
      *error = objects::WithDetail(*error, "oid", oid->ToHex());
  }
  if (race) *error = WithLostRace(*error, *race);
  return race.has_value();
}

absl::Status RecordConflict(ActiveTransaction& txn, absl::Status error, bool holds_snapshot) {
  ConflictReporter reporter(&txn.committed(), &txn.pipeline());
  ConflictReporter::Loser loser{txn.id(), txn.record()->actor(), txn.first_snapshot_lsn()};
  if (holds_snapshot && !txn.has_ended()) {
    loser.snapshot = txn.snapshot_lsn();
    if (ObjectNamedBy(error)) loser.first_snapshot = FirstLookAtObjects(txn);
  }
  std::optional<ConflictLog::Entry> conflict = reporter.Record(loser, &error);
  if (!conflict) return error;
  if (!txn.attempt().has_retry || !absl::IsAborted(error))
    return reporter.Explain(error, *std::move(conflict));
  txn.attempt().unexplained = std::move(conflict);
  return error;
}

}  // namespace

absl::Status ReportCallError(ActiveTransaction& txn, absl::Status error, bool holds_snapshot,
                             const RepositoryId* subject) {
  // A purge on demand does not wait, so a call may have missed an object or a pool in its
  // directory.
  if (holds_snapshot && (absl::IsFailedPrecondition(error) || absl::IsDataLoss(error))) {
    for (const auto& [id, repository] : txn.changes().repositories) {
      if (repository.live == nullptr) continue;
      if (absl::Status purged = repository.live->CheckNotPurged(); !purged.ok())
        return RecordConflict(txn, std::move(purged), holds_snapshot);
    }
  }
  // Git reports the objects at the far end of such a chain as missing.
  if (absl::IsDataLoss(error) && holds_snapshot && HasChainBeyondGit(txn)) {
    return absl::FailedPreconditionError(
        "the committed chain of an undeleted repository is too long to read: commit the undelete "
        "first");
  }
  const bool is_lost = holds_snapshot && MarkLostObject(txn, &error, subject);
  if (absl::IsAborted(error)) return RecordConflict(txn, std::move(error), holds_snapshot);
  if (!is_lost) return error;
  // If all that the transaction has seen still holds, it would get the same error after the winner.
  // Otherwise it may never have asked for the object then.
  const bool has_seen_objects = absl::c_any_of(txn.changes().repositories, [](const auto& each) {
    return each.second.has_seen_objects() || each.second.refs.has_new_objects();
  });
  if ((has_seen_objects && !WasLostBeforeBegin(txn, error)) || absl::IsAborted(txn.Validate())) {
    const std::optional<LostRace> race = TakeLostRace(&error);
    const absl::Status aborted = absl::AbortedError(locks::ConflictRuleText(race->rule));
    error = WithLostRace(objects::WithDetail(aborted, "oid", ObjectNamedBy(error)->ToHex()), *race);
  }
  return RecordConflict(txn, std::move(error), holds_snapshot);
}

absl::Status ReportRefusedCommit(ActiveTransaction& txn, absl::Status error) {
  if (!MarkLostObject(txn, &error) && !absl::IsAborted(error)) return error;
  return RecordConflict(txn, std::move(error), /*holds_snapshot=*/true);
}

}  // namespace repotxn::txn
