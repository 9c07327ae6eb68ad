// SequencedReplicator: the record changes under its owner.
#include <algorithm>
#include <string>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "storage/base/check.h"
#include "storage/base/unknown_outcome.h"
#include "storage/status_macros.h"
#include "wal/replicated/sequenced_replicator.h"
#include "wal/replicated/sequenced_turn.h"

namespace repotxn::wal {

using storage::MutexLock;

bool SequencedReplicator::Adopt(const std::optional<ReplicaRecord>& shown) {
  const MutexLock lock(&mutex_);
  if (!is_owner_ || !shown || shown->owner != record_->owner || shown->epoch != record_->epoch) return false;
  Remember(*shown);
  // A read may show an older one.
  if (shown->configuration > record_->configuration) record_ = shown;
  return true;
}

absl::Status SequencedReplicator::ChangeRecord(const RecordChange& change) {
  // Each step of a long trim would abort the change, so this node's trims give way.
  {
    const MutexLock lock(&mutex_);
    ++trim_holds_;
    while (trims_in_flight_ > 0) trim_answered_.Wait(&mutex_);
  }
  const absl::Cleanup release = [this] {
    const MutexLock lock(&mutex_);
    --trim_holds_;
  };
  const Turn turn(this);
  REPOTXN_ASSIGN_OR_RETURN(const auto own, Ownership());
  REPOTXN_ASSIGN_OR_RETURN(const LogPosition trim, FinishTrim());
  REPOTXN_ASSIGN_OR_RETURN(ReplicaRecord next, change(own.first, own.second, trim));
  next.configuration = own.first.configuration + 1;
  next.owner = own.first.owner;
  next.epoch = own.first.epoch;
  if (!next.HasReplica(next.owner)) {
    return absl::InvalidArgumentError("cannot remove the log owner from the replica set");
  }
  Proposal proposal = ChangeProposal(keys_, own.first, own.second, trim, next);
  if (own.second.position.lsn > trim.lsn && !REPOTXN_PLANT("wal.change_without_trim")) {
    // A trim in a full sequencer leaves `trim` as it is, but removes the row after it.
    const std::string key = keys_.log(trim.lsn.Next());
    REPOTXN_ASSIGN_OR_RETURN(auto rows, sequencer_->Read({key, "", 0}, options_.answer_timeout));
    if (rows.empty()) return absl::AbortedError("the log was trimmed concurrently");
    proposal.expectations.push_back({key, std::move(rows.front().value)});
  }
  // Without an answer it may be applied until the next group: that hears of it, or is what makes it too late.
  const absl::StatusOr<Decision> decision = Ask(proposal);
  if (absl::IsUnavailable(decision.status())) return storage::WithUnknownOutcome(decision.status());
  REPOTXN_RETURN_IF_ERROR(decision.status());
  REPOTXN_ASSIGN_OR_RETURN(const ShownRows shown, RowsShownBy(*decision));
  if (!Adopt(shown.record)) {
    Lose(absl::UnavailableError("this node no longer owns the store"));
    return storage::WithUnknownOutcome(lost_because());
  }
  // Also when a first sending of it was applied.
  if (shown.record == next) return absl::OkStatus();
  return absl::AbortedError("the log was trimmed or its replica set changed concurrently");
}

absl::Status SequencedReplicator::HoldLogFor(const NodeName& joining, const std::optional<LogPosition>& from) {
  REPOTXN_ASSIGN_OR_RETURN(const auto record, ReadRecord());
  if (!record || record->HasReplica(joining)) return absl::OkStatus();
  Proposal proposal;
  // A replica tells by itself what it has, and nobody else does.
  proposal.expectations = {{keys_.record(), EncodeRecord(*record)}};
  proposal.changes = {{keys_.position(joining), std::nullopt, ""}};
  if (from) proposal.changes.front().value = EncodeReplicaPosition(*from);
  return Ask(proposal).status();
}

}  // namespace repotxn::wal
