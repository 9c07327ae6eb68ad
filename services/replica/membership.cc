#include "services/replica/membership.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/strings/str_cat.h"
#include "services/replica/level_agreement.h"
#include "services/replica/replica_engine.h"
#include "storage/base/check.h"
#include "storage/base/unknown_outcome.h"
#include "storage/clock.h"
#include "storage/log.h"
#include "storage/status_macros.h"
#include "txn/apply/payload_manager.h"
#include "txn/retention/checkpointer.h"
#include "txn/state/committed_state.h"
#include "txn/state/store_root.h"
#include "wal/replicated/replica_rows.h"

namespace repotxn::txn {
namespace {

constexpr absl::string_view kCatchUpMethod = "member.catch_up";
// A node that needs longer is told so, and asked again by whoever wants the change.
constexpr absl::Duration kCatchUpPatience = absl::Seconds(5);
constexpr absl::Duration kCatchUpTimeout = absl::Seconds(15);
// While pushes wait. The node may need three round trips to the sequencer.
constexpr absl::Duration kFinalTimeout = absl::Seconds(5);
constexpr int kAttemptsMax = 5;
constexpr int kMemberRowsAtOnce = 16;

// The payload of so many rows is fetched sooner than every node takes a checkpoint.
constexpr uint64_t kRowsFetchedAgainMax = 64;

constexpr absl::Duration kLongTrimPatience = absl::Seconds(5);

// Each step of a long trim, on any node, can make a change fail. Such a failure says nothing about the change, so it is repeated.
absl::Status RepeatDuringLongTrim(wal::SequencedReplicator* log, storage::Clock* clock, absl::FunctionRef<absl::Status()> change) {
  const absl::Duration deadline = clock->Monotonic() + kLongTrimPatience;
  absl::StatusOr<wal::LogPosition> before = log->ReadTrim();
  if (!before.ok()) return change();
  while (true) {
    absl::Status changed = change();
    if (!absl::IsUnavailable(changed) || storage::HasUnknownOutcome(changed) || clock->Monotonic() >= deadline) return changed;
    const absl::StatusOr<wal::LogPosition> after = log->ReadTrim();
    if (!after.ok() || after->lsn.value() < before->lsn.value() + wal::SequencedReplicator::kTrimStepRows) return changed;
    before = after;
  }
}

// The node catches up to `head`, and takes a checkpoint unless it has one that covers `trim`.
// Returns the encoded position of its checkpoint.
absl::StatusOr<std::string> CallCatchUp(wal::PeerLink* link, const wal::NodeName& node,
                                        const wal::LogPosition& head, const wal::LogPosition& trim,
                                        absl::Duration timeout = kCatchUpTimeout) {
  const std::string header = wal::EncodeReplicaPosition(head) + wal::EncodeReplicaPosition(trim);
  return link->Call(node, kCatchUpMethod, header, {}, {}, timeout);
}

}  // namespace

absl::Status AskForCheckpoint(wal::PeerLink* link, const wal::NodeName& node, const wal::LogPosition& position) {
  return CallCatchUp(link, node, position, position).status();
}

Membership::Membership(CommittedState* state, PayloadManager* payloads, Checkpointer* checkpointer,
                       ReplicaEngine* replica, LevelAgreement* levels, wal::PeerLink* link)
    : state_(state),
      payloads_(payloads),
      checkpointer_(checkpointer),
      replica_(replica),
      levels_(levels),
      link_(link),
      has_payload_above_(checkpointer->AppliedPosition().lsn) {  // recovery has brought the rest
  served_.AddPlain(kCatchUpMethod, [this](const std::string& header) { return Answer(header); });
}

absl::StatusOr<std::string> Membership::Answer(absl::string_view bytes) {
  Needs needs;
  REPOTXN_ASSIGN_OR_RETURN(needs.head, wal::DecodeReplicaPosition(bytes.substr(0, bytes.size() / 2)));
  REPOTXN_ASSIGN_OR_RETURN(needs.trim, wal::DecodeReplicaPosition(bytes.substr(bytes.size() / 2)));
  REPOTXN_RETURN_IF_ERROR(CatchUp(needs));
  return wal::EncodeReplicaPosition(checkpointer_->AppliedPosition());
}

absl::Status Membership::CatchUp(const Needs& needs) {
  const absl::Duration until = state_->root().clock()->Monotonic() + kCatchUpPatience;
  while (state_->committed_lsn() < needs.head.lsn) {
    REPOTXN_ASSIGN_OR_RETURN(const int applied, replica_->Follow());
    if (applied > 0 && state_->root().clock()->Monotonic() < until) continue;
    const wal::Lsn here = state_->committed_lsn();
    if (here >= needs.head.lsn) break;
    return absl::UnavailableError(
        absl::StrCat("has the log only up to LSN ", here.value(), " of ", needs.head.lsn.value()));
  }
  const wal::LogPosition newest = state_->publisher()->committed_position();
  if (newest.lsn == needs.head.lsn && newest != needs.head) {
    return absl::DataLossError("has a diverged log");
  }
  if (checkpointer_->AppliedPosition().lsn < needs.trim.lsn) REPOTXN_RETURN_IF_ERROR(checkpointer_->Checkpoint());
  REPOTXN_RETURN_IF_ERROR(BringPayloadAbove(needs.trim));
  return CheckHasState(needs);
}

absl::Status Membership::CheckHasState(const Needs& needs) const {
  if (checkpointer_->AppliedPosition().lsn < needs.trim.lsn)
    return absl::UnavailableError("has no checkpoint that is new enough");
  const storage::MutexLock lock(&payload_mutex_);
  if (has_payload_above_ <= needs.trim.lsn || REPOTXN_PLANT("txn.member_without_payload")) return absl::OkStatus();
  return absl::UnavailableError("lacks payload of entries that others may still need");
}

absl::Status Membership::BringPayloadAbove(const wal::LogPosition& trim) {
  if (REPOTXN_PLANT("txn.member_without_payload")) return absl::OkStatus();
  // The owner gives up on an answer and asks again, so a call ends in time and the next one goes on
  // where any earlier one stopped.
  const absl::Duration until = state_->root().clock()->Monotonic() + kCatchUpPatience;
  while (true) {
    wal::LogPosition behind;
    {
      const storage::MutexLock lock(&payload_mutex_);
      if (has_payload_above_ <= trim.lsn) return absl::OkStatus();
      if (!brought_ || trim.lsn < brought_->above || brought_->through.lsn < trim.lsn)
        brought_ = {trim.lsn, trim};
      if (brought_->through.lsn >= has_payload_above_) {
        has_payload_above_ = std::min(has_payload_above_, brought_->above);
        return absl::OkStatus();
      }
      behind = brought_->through;
      if (state_->root().clock()->Monotonic() >= until) {
        return absl::UnavailableError(absl::StrCat("has the payload only up to LSN ", behind.lsn.value(),
                                                   " of ", has_payload_above_.value()));
      }
    }
    REPOTXN_ASSIGN_OR_RETURN(const auto entries, replica_->log()->BringAgain(behind, kMemberRowsAtOnce));
    if (entries.empty()) {
      return absl::UnavailableError("the etcd sequencer has not returned the newest entries yet");
    }
    for (const wal::DecodedEntry& entry : entries) payloads_->KeepPayload(entry);
    const storage::MutexLock lock(&payload_mutex_);
    // Another call may have moved the range meanwhile, which must stay without a gap.
    if (behind.lsn <= brought_->through.lsn && brought_->through.lsn < entries.back().lsn)
      brought_->through = {entries.back().lsn, entries.back().chain};
  }
}

absl::Status Membership::CheckCount(std::vector<wal::NodeName> replicas, size_t wanted, const wal::NodeName& joins,
                                    const Needs& needs, bool is_final, std::vector<wal::NodeName>* absent) {
  const wal::NodeName& self = replica_->log()->self();
  std::stable_partition(replicas.begin(), replicas.end(), [&](const wal::NodeName& node) { return node == joins || node == self; });
  size_t counted = 0;
  std::string others;
  for (const wal::NodeName& node : replicas) {
    if (counted >= wanted && node != joins) continue;
    if (is_final && std::find(absent->begin(), absent->end(), node) != absent->end()) continue;
    const absl::Duration timeout = is_final ? kFinalTimeout : kCatchUpTimeout;
    // This one owns the log: it knows the head, and a checkpoint may wait for its own groups.
    const absl::Status counts = node != self ? CallCatchUp(link_, node, needs.head, needs.trim, timeout).status()
                                : is_final   ? CheckHasState(needs)
                                             : CatchUp({{}, needs.trim});
    if (counts.ok()) {
      ++counted;
      continue;
    }
    absent->push_back(node);
    const std::string why = absl::StrCat("node ", node.plain().text(), ": ", counts.message());
    if (node == joins) return absl::UnavailableError(absl::StrCat("new member is not ready yet; ", why));
    absl::StrAppend(&others, others.empty() ? "" : "; ", why);
  }
  if (counted >= wanted) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("too few of the remaining members have every acknowledged entry; ", others));
}

absl::Status Membership::CheckCanDoWithout(const wal::NodeName& node) {
  wal::SequencedReplicator* const log = replica_->log();
  REPOTXN_ASSIGN_OR_RETURN(const auto record, log->ReadRecord());
  if (!record) return absl::UnavailableError("cluster is not initialized yet");
  std::vector<wal::NodeName> others = record->replicas;
  std::erase(others, node);
  REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition trim, log->ReadTrim());
  std::vector<wal::NodeName> absent;
  return CheckCount(std::move(others), record->majority(), {}, {log->head().position, trim}, /*is_final=*/false, &absent);
}

absl::Status Membership::ShortenLog(const wal::ReplicaRecord& record, const wal::ReplicaRecord& next, uint64_t rows_ignored) {
  wal::SequencedReplicator* const log = replica_->log();
  REPOTXN_ASSIGN_OR_RETURN(wal::LogPosition trim, log->ReadTrim());
  wal::LogPosition target = state_->publisher()->committed_position();
  if (target.lsn.value() <= trim.lsn.value() + rows_ignored) return absl::OkStatus();
  std::vector<wal::ReplicaPosition> positions;
  for (const wal::NodeName& node : next.replicas) {
    if (node == log->self()) continue;
    REPOTXN_ASSIGN_OR_RETURN(const std::string answer, CallCatchUp(link_, node, target, target));
    REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition applied, wal::DecodeReplicaPosition(answer));
    positions.push_back({node, applied});
  }
  REPOTXN_RETURN_IF_ERROR(checkpointer_->Checkpoint());
  positions.push_back({log->self(), checkpointer_->AppliedPosition()});
  REPOTXN_ASSIGN_OR_RETURN(trim, log->ReadTrim());
  REPOTXN_ASSIGN_OR_RETURN(positions, log->WithoutDiverged(record, trim.lsn, std::move(positions)));
  // As in any trim, a majority of the present members must have what goes.
  const wal::LogPosition of_majority = wal::TrimTarget(record, std::move(positions), /*force=*/true);
  if (of_majority.lsn < target.lsn) target = of_majority;
  REPOTXN_ASSIGN_OR_RETURN(const auto reported, log->ReadPositions());
  for (const wal::ReplicaPosition& told : reported) {
    const bool is_bystander = !record.HasReplica(told.node) && !next.HasReplica(told.node);
    if (is_bystander && told.position.lsn < target.lsn) target = told.position;
  }
  return log->TrimTo(record, trim, target);
}

absl::Status Membership::Change(const wal::MemberChange& change) {
  return RepeatDuringLongTrim(replica_->log(), state_->root().clock(), [&] { return TryChange(change); });
}

absl::Status Membership::TryChange(const wal::MemberChange& change) {
  wal::SequencedReplicator* const log = replica_->log();
  absl::Status changed = absl::AbortedError("not tried");
  for (int i = 0; i < kAttemptsMax && absl::IsAborted(changed); ++i) {
    const auto record = log->record();
    if (!log->is_owner() || !record) return absl::UnavailableError("this node does not own the store");
    REPOTXN_ASSIGN_OR_RETURN(const wal::ReplicaRecord next, wal::ChangedRecord(*record, change));
    const wal::FormatLevel level = state_->root().format_level();
    if (!change.joins.IsNone()) {
      REPOTXN_RETURN_IF_ERROR(levels_->RaiseNodes({change.joins}, level));
      if (const absl::Status shortened = i == 0 ? ShortenLog(*record, next, kRowsFetchedAgainMax) : absl::OkStatus();
          !shortened.ok()) {
        storage::LogInfo(absl::StrCat("cannot shorten the log for node ", change.joins.plain().text(),
                                      ", which has to fetch all its payload: ", shortened.message()));
      }
    }
    REPOTXN_ASSIGN_OR_RETURN(const wal::LogPosition trim_before, log->ReadTrim());
    std::vector<wal::NodeName> absent;
    absl::Status counted =
        CheckCount(next.replicas, next.majority(), change.joins, {log->head().position, trim_before}, /*is_final=*/false, &absent);
    // Payload that no node has any more would block the change for as long as an absent member holds the trim back.
    if (!counted.ok() && i == 0 && ShortenLog(*record, next, /*rows_ignored=*/0).ok()) continue;
    if (!counted.ok()) return counted;
    changed = log->ChangeRecord([&](const wal::ReplicaRecord& own, const wal::LogHead& head,
                                    const wal::LogPosition& trim) -> absl::StatusOr<wal::ReplicaRecord> {
      if (state_->root().format_level() != level) return absl::AbortedError("the format level was raised concurrently");
      REPOTXN_ASSIGN_OR_RETURN(wal::ReplicaRecord made, wal::ChangedRecord(own, change));
      REPOTXN_RETURN_IF_ERROR(CheckCount(made.replicas, made.majority(), change.joins, {head.position, trim}, /*is_final=*/true, &absent));
      return made;
    });
  }
  if (changed.ok()) {
    storage::LogInfo(absl::StrCat("cluster membership changed:", change.joins.IsNone() ? "" : " joined ",
                                  change.joins.text(), change.leaves.IsNone() ? "" : " left ", change.leaves.text()));
  }
  return absl::IsAborted(changed) ? absl::UnavailableError(changed.message()) : changed;
}

absl::Status Membership::SetDrained(const wal::NodeName& node, bool is_drained) {
  return RepeatDuringLongTrim(replica_->log(), state_->root().clock(), [&] {
    const absl::Status changed = replica_->log()->ChangeRecord(
        [&](const wal::ReplicaRecord& own, const wal::LogHead&, const wal::LogPosition&) {
          return wal::DrainedRecord(own, node, is_drained);
        });
    return absl::IsAborted(changed) ? absl::UnavailableError(changed.message()) : changed;
  });
}

}  // namespace repotxn::txn
