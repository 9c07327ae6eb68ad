// SequencedReplicator: measures the log's rows and removes them.
//
// A trim normally deletes rows and advances `trim` in one proposal. A full sequencer refuses that,
// because it contains a put, but still accepts deletions. So the trim is split:
//
//   1  Delete the rows before the target, but keep the target's own row.
//   2  Once there is space, any node that sees the gap advances `trim` to the row after the gap.
//
// The row that is kept makes the gap visible and supplies the chain for `trim`, so step 2 needs no
// state from the node that did step 1. Between the steps, a node that is behind the gap applies
// nothing, because entries must be consecutive. A release that knows only `trim` waits until step 2
// tells it to copy the store.
//
// A long trim is a series of short ones. etcd 3.4 keeps a buffer as large as its largest batch of
// changes and copies it for each request, so one large deletion would slow every later commit. A
// pause keeps two steps out of the same batch.
#include <algorithm>
#include <climits>
#include <utility>
#include <vector>

#include "storage/base/check.h"
#include "storage/clock.h"
#include "storage/kv/metadata_store.h"
#include "storage/status_macros.h"
#include "wal/replicated/sequenced_replicator.h"

namespace repotxn::wal {
namespace {

absl::StatusOr<LogPosition> PositionOfRow(const LogRow& row) {
  REPOTXN_ASSIGN_OR_RETURN(const EntryHeader header, HeaderOfRow(row));
  return LogPosition{header.lsn, header.chain};
}

}  // namespace

absl::StatusOr<std::vector<ReplicaPosition>> SequencedReplicator::ReadPositions() {
  const std::string prefix = keys_.positions();
  REPOTXN_ASSIGN_OR_RETURN(
      const auto rows,
      sequencer_->Read({prefix, storage::PrefixEnd(prefix), 0}, options_.answer_timeout));
  std::vector<ReplicaPosition> positions;
  for (const SequencerRow& row : rows) {
    auto node = NodeName::Parse(absl::string_view(row.key).substr(prefix.size()));
    const auto position = DecodeReplicaPosition(row.value);
    if (node.ok() && position.ok()) positions.push_back({*std::move(node), *position});
  }
  return positions;
}

absl::StatusOr<std::vector<ReplicaPosition>> SequencedReplicator::WithoutDiverged(
    const ReplicaRecord& record, Lsn trim, std::vector<ReplicaPosition> positions) {
  std::vector<ReplicaPosition> kept;
  std::optional<LogPosition> row;  // Replicas often have the same position.
  for (ReplicaPosition& told : positions) {
    // The position of a joining node only holds the trim back.
    if (told.position.lsn > trim && record.HasReplica(told.node)) {
      if (row != told.position) {
        REPOTXN_ASSIGN_OR_RETURN(row, FirstRowAbove(Lsn(told.position.lsn.value() - 1)));
      }
      if (row != told.position) continue;
    }
    kept.push_back(std::move(told));
  }
  return kept;
}

absl::StatusOr<std::optional<LogPosition>> SequencedReplicator::FirstRowAbove(Lsn lsn) {
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<SequencerRow> first, FirstRowFrom(lsn.Next()));
  if (!first) return std::nullopt;
  REPOTXN_ASSIGN_OR_RETURN(const LogRow row, DecodeLogRow(first->value));
  REPOTXN_ASSIGN_OR_RETURN(const LogPosition position, PositionOfRow(row));
  return position;
}

absl::StatusOr<LogPosition> SequencedReplicator::FinishTrim() {
  REPOTXN_ASSIGN_OR_RETURN(const LogPosition trim, ReadTrim());
  REPOTXN_ASSIGN_OR_RETURN(const std::optional<LogPosition> first, FirstRowAbove(trim.lsn));
  if (!first || first->lsn == trim.lsn.Next()) return trim;
  sizes_.DropUpTo(first->lsn);
  // The comparison fails if the gap is only that of a complete trim since the first read.
  Proposal proposal;
  proposal.expectations = {{keys_.trim(), EncodeReplicaPosition(trim)}};
  proposal.changes = {{keys_.trim(), EncodeReplicaPosition(*first), ""}};
  REPOTXN_ASSIGN_OR_RETURN(const Decision decision, Ask(proposal));
  if (decision.is_applied) return *first;
  return ReadTrim();
}

absl::StatusOr<bool> SequencedReplicator::MeasureRowsAbove(Lsn trimmed, uint64_t rows_max) {
  const Lsn last = sizes_.measured_above();
  if (last <= trimmed) return true;
  const uint64_t wanted = std::min({last.value() - trimmed.value(), rows_max, uint64_t{INT_MAX}});
  const int count = RowsToRead(static_cast<int>(wanted));
  const Lsn first(last.value() - static_cast<uint64_t>(count) + 1);
  REPOTXN_ASSIGN_OR_RETURN(const Page page, ReadPage(first, count));
  for (auto found = page.rows.rbegin(); found != page.rows.rend(); ++found) {
    REPOTXN_ASSIGN_OR_RETURN(const LogRow row, DecodeLogRow(found->value));
    REPOTXN_ASSIGN_OR_RETURN(const LogPosition position, PositionOfRow(row));
    sizes_.Prepend(position, static_cast<int64_t>(row.entry.size()));
  }
  // If rows were missing, the older ones are gone too.
  return sizes_.measured_above() >= first || first == trimmed.Next();
}

absl::Status SequencedReplicator::TrimTo(const ReplicaRecord& record, const LogPosition& from,
                                         const LogPosition& to) {
  if (to.lsn <= from.lsn) return absl::OkStatus();
  // Positions come from other nodes, and may belong to a log that the sequencer no longer has.
  REPOTXN_ASSIGN_OR_RETURN(const auto row, FirstRowAbove(Lsn(to.lsn.value() - 1)));
  if (row != to)
    return absl::AbortedError("etcd: the sequencer does not have the entry to trim to");
  LogPosition trim = from;
  for (Lsn reached = from.lsn; reached < to.lsn;) {
    if (reached > from.lsn) PauseBetweenTrimSteps();
    REPOTXN_ASSIGN_OR_RETURN(const LogPosition step, NextTrimStep(reached, to));
    absl::StatusOr<Decision> decision = AskToTrim(TrimProposal(keys_, record, trim, step));
    if (absl::IsResourceExhausted(decision.status())) {
      decision = AskToTrim(DeleteRowsProposal(keys_, record, trim, step.lsn));
    } else {
      trim = step;
    }
    if (absl::IsResourceExhausted(decision.status())) {
      // A deletion without comparisons would pass, but could arrive after a change of members or an
      // accepted loss, and remove rows that are needed then.
      return absl::ResourceExhaustedError(
          "etcd is full and refuses to trim the log, as releases before 3.4.20 and 3.5.7 do: "
          "defragment it, upgrade it or raise its quota");
    }
    REPOTXN_RETURN_IF_ERROR(decision.status());
    if (!decision->is_applied) {
      return absl::AbortedError("the log was trimmed or its record changed concurrently");
    }
    sizes_.DropUpTo(step.lsn);
    reached = step.lsn;
  }
  return absl::OkStatus();
}

absl::StatusOr<LogPosition> SequencedReplicator::NextTrimStep(Lsn reached, const LogPosition& to) {
  REPOTXN_DCHECK(reached < to.lsn);
  for (uint64_t end = reached.value() + kTrimStepRows; end < to.lsn.value(); end += kTrimStepRows) {
    const absl::StatusOr<std::optional<LogPosition>> row = FirstRowAbove(Lsn(end - 1));
    // A damaged row gives no position, but must not keep the log from being trimmed.
    if (absl::IsDataLoss(row.status()) || absl::IsUnimplemented(row.status())) continue;
    REPOTXN_RETURN_IF_ERROR(row.status());
    const std::optional<LogPosition>& step = *row;
    if (step && step->lsn > reached && step->lsn < to.lsn) return *step;
  }
  return to;
}

void SequencedReplicator::PauseBetweenTrimSteps() {
  constexpr absl::Duration kLookPeriod = absl::Milliseconds(10);
  const absl::Duration until = storage::MonotonicNow() + options_.trim_pause;
  const storage::MutexLock lock(&mutex_);
  // The trim has to gain on the log, however fast that grows.
  const Lsn grown(head_.position.lsn.value() + kTrimStepRows / 2);
  while (trim_holds_ == 0 && head_.position.lsn < grown && storage::MonotonicNow() < until)
    trim_answered_.WaitFor(&mutex_, kLookPeriod);
}

absl::Status SequencedReplicator::TrimBeforeRestore(const RestorePlan& plan, DecidingRows* rows) {
  if (!rows->record || !rows->head || !rows->trim) return absl::OkStatus();
  const LogPosition& end =
      plan.trim.lsn < rows->head->position.lsn ? plan.trim : rows->head->position;
  if (end.lsn <= rows->trim->lsn) return absl::OkStatus();
  while (true) {
    REPOTXN_ASSIGN_OR_RETURN(const LogPosition step, NextTrimStep(rows->trim->lsn, end));
    if (step == end) return absl::OkStatus();
    Proposal proposal = TrimProposal(keys_, *rows->record, *rows->trim, step);
    proposal.reads = {{keys_.trim(), "", 0}};
    REPOTXN_ASSIGN_OR_RETURN(const Decision decision, Ask(proposal));
    // The first of two sendings may have been applied.
    const std::vector<SequencerRow> trimmed = {{keys_.trim(), EncodeReplicaPosition(step)}};
    if (decision.reads.empty() || decision.reads.front() != trimmed)
      return absl::AbortedError("the etcd sequencer rows changed concurrently");
    rows->trim = step;
    PauseBetweenTrimSteps();
  }
}

absl::StatusOr<Decision> SequencedReplicator::AskToTrim(const Proposal& proposal) {
  {
    const storage::MutexLock lock(&mutex_);
    if (trim_holds_ > 0) return Decision();
    ++trims_in_flight_;
  }
  absl::StatusOr<Decision> decision = Ask(proposal);
  const storage::MutexLock lock(&mutex_);
  --trims_in_flight_;
  trim_answered_.SignalAll();
  return decision;
}

void SequencedReplicator::StopTrimming() {
  const storage::MutexLock lock(&mutex_);
  ++trim_holds_;
}

}  // namespace repotxn::wal
